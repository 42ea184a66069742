// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/query/workload"
)

// explainMissing explains why the workload to repeat could not be read. For a deleted Job of a CronJob, it names the command that runs
// the same scheduled time. Its own requests ignore errors, because the original one matters more.
func (o *retryOptions) explainMissing(ctx context.Context, client kubernetes.Interface, namespace string, err error) error {
	f := o.Factory
	if !apierrors.IsNotFound(err) {
		return cmdutil.WrapNotFound(f, o.Ref, o.doing(), err)
	}
	archived := o.findArchived(ctx, namespace)
	origin := o.originInRecords(ctx, client, namespace)
	if archived != nil {
		if cron, due, ok := workload.CronJobOf(archived); ok {
			origin = &cronOrigin{ref: cron, due: due}
		}
	}
	problem := &cmdutil.Error{Code: cmdutil.ExitDeleted}
	switch {
	case origin != nil && origin.read(ctx, f, client, namespace) == nil:
		problem.Err = fmt.Errorf("not found: it was a Job of %s, and has been deleted", origin.ref)
		problem.Try = origin.advice(f)
	case archived != nil:
		problem.Err = errors.New("not found: it has been deleted, and the run archive has only a part of its spec; create it again")
		problem.Try = []string{f.Line("explain %s   # shows its record", o.Ref.Arg())}
	default:
		return cmdutil.ExplainNotFound(ctx, f, o.Ref, o.doing(), err)
	}
	return cmdutil.WrapNotFound(f, o.Ref, o.doing(), problem)
}

// findArchived returns the newest archived run with the workload's name, or nil.
func (o *retryOptions) findArchived(ctx context.Context, namespace string) workload.Object {
	source, err := cmdutil.OpenSource(o.Factory)
	if err != nil {
		return nil
	}
	defer source.Close()
	w, err := source.Find(ctx, query.RefOf(namespace, o.Ref))
	if err != nil {
		return nil
	}
	return w.Object
}

// originInRecords returns the CronJob whose record of runs names the Job, or nil.
func (o *retryOptions) originInRecords(ctx context.Context, client kubernetes.Interface, namespace string) *cronOrigin {
	steps, _ := workload.LoadSteps(ctx, client, namespace, o.Factory.Clock.Now().In(o.Factory.ControllerZone()))
	for _, step := range steps {
		ref := workload.StepRef(step.Ref)
		if due := recordedTime(step, o.Ref.Name); !due.IsZero() && ref.Kind.Cron.Jobs == o.Ref.Kind.Name {
			return &cronOrigin{ref: ref, due: due}
		}
	}
	return nil
}

// recordedTime returns the scheduled time that a Job of step ran for, or the zero time.
func recordedTime(step *graph.Step, job string) time.Time {
	for _, a := range step.Ledger.Attempts {
		if a.Job == job {
			return a.Due
		}
	}
	due, _ := spec.ParseJobName(step.Ref.Name, job)
	if !strings.HasPrefix(job, step.Ref.Name) || due.IsZero() {
		return time.Time{}
	}
	if !step.Ledger.Started(due) && step.Ledger.Results.At(due) == "" {
		return time.Time{}
	}
	return due
}
