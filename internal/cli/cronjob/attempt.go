// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/query/workload"
)

// withdrawTimeout limits the check and the deletion that follow an attempt without a lock.
const withdrawTimeout = time.Minute

// StepOf returns the record of the CronJob. observed must come from workload.ObservePipeline, so that it has the retries.
func StepOf(observed cronjob.Observed) *graph.Step {
	return graph.NewStep(observed.CronJob, observed.Rules, observed.Children)
}

// CheckAttempt is graph.Step.CheckAttempt with advice on what to do instead.
func CheckAttempt(f *cmdutil.Factory, ref workload.Ref, observed cronjob.Observed, due time.Time, by record.Starter) error {
	step := StepOf(observed)
	err := step.CheckAttempt(due, by)
	rejected, ok := errors.AsType[*graph.AttemptError](err)
	switch {
	case !ok:
		return err
	case rejected.State != record.RunSucceeded:
		return &cmdutil.Error{Err: err, Try: waitAdvice(f, observed, step, due)}
	case hasJob(step, rejected.Job):
		return &cmdutil.Error{Err: err, Try: []string{f.Line("rerun %s   # reruns everything", jobRef(ref, rejected.Job).Arg())}}
	}
	return &cmdutil.Error{Err: err, Try: StartAdvice(f, ref, observed, due)}
}

func jobRef(cron workload.Ref, name string) workload.Ref {
	return workload.Ref{Kind: workload.Lookup(cron.Kind.Cron.Jobs), Name: name}
}

func hasJob(step *graph.Step, name string) bool {
	return slices.ContainsFunc(step.Jobs(), func(job spec.Child) bool { return job.Name == name })
}

// StartAttempt calls start, which must read the CronJob's record, check it and create a Job. No other command does the same for that
// CronJob meanwhile.
//
// A user who may not use Leases gets no lock. The record is then read again, and the Job is deleted if its run has another attempt.
func StartAttempt(
	ctx context.Context, f *cmdutil.Factory, client kubernetes.Interface, namespace string, ref workload.Ref,
	start func(context.Context) (workload.Object, error),
) (job workload.Object, err error) {
	locked, err := withLock(ctx, f, client, namespace, ref, func(ctx context.Context) (err error) {
		job, err = start(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	if _, due, _ := workload.CronJobOf(job); !locked && !due.IsZero() {
		return job, withdrawIfRivaled(ctx, f, client, ref, job, due)
	}
	return job, nil
}

// withdrawIfRivaled deletes job if its run has another attempt. It does so even if job is the older one, because the other command may
// have read the record too early to see it. So two commands can both withdraw, but cannot both stay.
func withdrawIfRivaled(
	ctx context.Context, f *cmdutil.Factory, client kubernetes.Interface, ref workload.Ref, job workload.Object, due time.Time,
) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	observed, _, err := workload.ObservePipeline(ctx, client, job.GetNamespace(), ref, f.Clock.Now().In(f.ControllerZone()))
	if err != nil {
		f.Printf("Warning: cannot check that %s is the only attempt of its run: %v\n", job.GetName(), err)
		return nil
	}
	rival := rivalOf(observed, job.GetName(), due)
	if rival == "" {
		return nil
	}
	problem := &cmdutil.Error{Try: []string{f.Line("history %s", cronArg(ref))}}
	err = workload.Lookup(ref.Kind.Cron.Jobs).Open(client, job.GetNamespace()).Delete(ctx, job.GetName(), metav1.DeleteOptions{
		PropagationPolicy: new(metav1.DeletePropagationForeground), Preconditions: metav1.NewUIDPreconditions(string(job.GetUID())),
	})
	if problem.Err = fmt.Errorf("%s started the same run at the same moment, so %s was deleted again", rival, job.GetName()); err != nil {
		problem.Err = fmt.Errorf("%s started the same run at the same moment, and %s still runs too: %w", rival, job.GetName(), err)
	}
	return problem
}

// rivalOf names the unfinished or requested attempt of a run other than job, or returns "".
func rivalOf(observed cronjob.Observed, job string, due time.Time) string {
	for _, a := range StepOf(observed).Attempts(due) {
		if a.Job != job && a.State() == record.RunRunning {
			return a.Job
		}
	}
	if b, _ := cronjob.LatestBackfill(observed); b.Pending.Contains(due) { // an invalid backfill starts nothing
		return fmt.Sprint("backfill ", b.ID)
	}
	return ""
}
