// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/cronjob/view"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/kubeclient/droverclient"
)

// Step returns the name by which drover.dev/after refers to the workload.
func (r Ref) Step() pipeline.Ref { return pipeline.Ref{Kind: r.Kind.Name, Name: r.Name} }

// StepRef reverses Ref.Step.
func StepRef(step pipeline.Ref) Ref { return Ref{Kind: Lookup(step.Kind), Name: step.Name} }

// LoadPipelines reads the CronJobs of a namespace with their Jobs, histories and backfills. now must be in the time zone of
// schedules that set none.
func LoadPipelines(ctx context.Context, client kubernetes.Interface, namespace string, now time.Time) (*view.Pipelines, error) {
	steps, err := LoadSteps(ctx, client, namespace, now)
	if err != nil {
		return nil, err
	}
	return view.NewPipelines(steps), nil
}

// LoadSteps returns the steps of LoadPipelines. Volcano CronJobs that the user may not list are left out, unless a batch/v1 CronJob
// depends on one.
func LoadSteps(ctx context.Context, client kubernetes.Interface, namespace string, now time.Time) ([]*graph.Step, error) {
	var all []*spec.CronJob
	jobs := map[*spec.CronJob][]spec.Child{}
	for _, kind := range []*Kind{Lookup(run.KindCronJob), Lookup(run.KindVolcanoCronJob)} {
		crons, err := listItems(ctx, client, namespace, kind)
		isOptional := kind.Name == run.KindVolcanoCronJob && apierrors.IsForbidden(err) && !dependsOnKind(all, kind.Name, now)
		if isOptional || err == nil && len(crons) == 0 {
			continue
		}
		if err != nil {
			return nil, err
		}
		runs, err := listRuns(ctx, client, namespace, kind)
		if err != nil {
			return nil, err
		}
		for _, cron := range crons {
			c := kind.Cron.Facts(cron)
			all, jobs[c] = append(all, c), runs.of(c)
		}
	}
	// The controller stores a result in the history before it ends the Backfill or prunes the Job. If the history were read first, an
	// attempt could be missing from all three.
	backfills, _, err := droverclient.Backfills(client).List(ctx, namespace, metav1.ListOptions{})
	if err != nil && !droverclient.IsUnavailable(err) {
		return nil, fmt.Errorf("listing backfills: %w", err)
	}
	histories := ListHistories(ctx, client, namespace)
	var steps []*graph.Step
	for _, c := range all {
		c.Attach(histories[namespace+"/"+c.HistoryName()], backfills)
		steps = append(steps, graph.NewStep(c, cronjob.Read(c, time.LoadLocation, now.Location()), jobs[c]))
	}
	return steps, nil
}

// ObservePipeline is Observe with the retries of the CronJob's Jobs and, if it has upstreams, the other CronJobs of its namespace.
func ObservePipeline(ctx context.Context, client kubernetes.Interface, namespace string, ref Ref, now time.Time) (cronjob.Observed, runtime.Object, error) {
	o, cron, err := observe(ctx, client, namespace, ref, now, true)
	if err != nil {
		return o, nil, err
	}
	if _, dependent := o.CronJob.Annotations[pipeline.AfterAnnotation]; dependent {
		p, err := LoadPipelines(ctx, client, namespace, now)
		if err != nil {
			return o, nil, fmt.Errorf("reading its upstreams: %w", err)
		}
		o.Steps = p.Step
	}
	return o, cron, nil
}

func dependsOnKind(crons []*spec.CronJob, kind string, now time.Time) bool {
	for _, c := range crons {
		for _, d := range cronjob.Read(c, time.LoadLocation, now.Location()).After {
			if d.Kind == kind {
				return true
			}
		}
	}
	return false
}

// runsKey holds the UID of a CronJob for its own Jobs, or its name for their retries.
type runsKey struct {
	uid  types.UID
	name string
}

// runsByCronJob holds the Jobs that have a scheduled time.
type runsByCronJob map[runsKey][]spec.Child

func (r runsByCronJob) of(c *spec.CronJob) []spec.Child {
	return append(r[runsKey{uid: c.UID}], r[runsKey{name: c.Name}]...)
}

func listRuns(ctx context.Context, client kubernetes.Interface, namespace string, kind *Kind) (runsByCronJob, error) {
	jobs, err := listItems(ctx, client, namespace, Lookup(kind.Cron.Jobs))
	runs := runsByCronJob{}
	for _, job := range jobs {
		object := job.(metav1.Object)
		if ref := run.CronJobOf(object); ref.Kind == kind.Name && !run.ScheduledTime(object).IsZero() {
			child := kind.Cron.Child(job)
			key := runsKey{uid: child.Controller}
			if child.Repeat {
				key.name = ref.Name
			}
			runs[key] = append(runs[key], child)
		}
	}
	return runs, err
}

// listItems returns nothing for a kind that the cluster does not serve.
func listItems(ctx context.Context, client kubernetes.Interface, namespace string, kind *Kind) ([]runtime.Object, error) {
	list, err := kind.Open(client, namespace).List(ctx, metav1.ListOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("listing %s: %w", kind.Plural, err)
	}
	return meta.ExtractList(list)
}
