// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/cli/wait"
	"github.com/drover-dev/drover/internal/core/jobflow"
	"github.com/drover-dev/drover/internal/query/workload"
)

// forStep returns the options for one Job of a JobFlow.
func (o *Options) forStep(job string) *Options {
	step := *o
	step.Ref, step.Seen = workload.Ref{Kind: workload.Lookup(workload.VCJob), Name: job}, nil
	return &step
}

// showFlow prints the logs of a JobFlow's Jobs in dependency order.
func showFlow(ctx context.Context, o *Options, client kubernetes.Interface, namespace string) error {
	observed, err := workload.ObserveFlow(ctx, client, namespace, o.Ref.Name, o.Factory.Clock.Now())
	if err != nil {
		return err
	}
	var selected selection
	for _, e := range jobflow.InOrder(jobflow.Decide(observed).Entries) {
		switch j := observed.Jobs[e.Job]; {
		case j != nil && metav1.IsControlledBy(j, observed.Flow):
			if err := selected.add(ctx, o.forStep(j.Name), client, namespace, j); err != nil {
				return err
			}
		case e.Made:
			o.Factory.Printf("Job %s was deleted, and its logs with it.\n", e.Job)
		}
	}
	if len(selected.sources) == 0 {
		return o.nothing(observed.Flow, selected.pods)
	}
	return selected.print(ctx, o, client, namespace, true)
}

// flowFollower follows the logs of each Job that a JobFlow's status lists.
type flowFollower struct {
	*Options
	client    kubernetes.Interface
	namespace string
	out       *output

	steps   sync.WaitGroup
	started map[string]time.Time // creation time of the followed Job, by name

	mu   sync.Mutex
	errs []error
}

// followFlow is Follow for a JobFlow. It returns when the flow and all Jobs that it started have finished.
func followFlow(ctx context.Context, o *Options, client kubernetes.Interface, namespace string, object runtime.Object) (wait.Verdict, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f := &flowFollower{Options: o, client: client, namespace: namespace, out: newOutput(o.Factory, ptr.Deref(o.Prefix, true)), started: map[string]time.Time{}}
	progress := wait.NewProgress(o.Factory, []workload.Ref{o.Ref})
	progress.Seen = func(state runtime.Object) {
		if f.startSteps(ctx, state.(*flow.JobFlow)); len(f.started) > 0 {
			progress.Done(o.Ref) // the steps report their own progress
		}
	}
	defer progress.Start(ctx, client, namespace)()
	v, err := wait.Await(ctx, o.Factory, o.Ref.Kind.Open(client, namespace), o.Ref, object, progress)
	if err != nil {
		cancel()
	}
	f.steps.Wait()
	return v, cmp.Or(err, errors.Join(f.errs...))
}

func (f *flowFollower) startSteps(ctx context.Context, state *flow.JobFlow) {
	for _, job := range state.Status.JobStatusList {
		if created, ok := f.started[job.Name]; ok && created.Equal(job.StartTimestamp.Time) {
			continue
		}
		f.started[job.Name] = job.StartTimestamp.Time
		f.steps.Go(func() {
			err := f.followStep(ctx, job.Name)
			f.mu.Lock()
			defer f.mu.Unlock()
			f.errs = append(f.errs, err)
		})
	}
}

func (f *flowFollower) followStep(ctx context.Context, name string) error {
	job, err := workload.VCJobs(f.client, f.namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		f.Factory.Printf("Job %s was deleted, and its logs with it.\n", name)
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading Job %q: %w", name, err)
	}
	_, err = followJob(ctx, f.forStep(name), f.client, f.namespace, job, *f.out)
	return err
}
