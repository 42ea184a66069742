// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"context"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/cronjob/view"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/query/workload"
)

func (o *object) isCronJob() bool { return o.after != nil && o.kind != nil && o.kind.Cron != nil }

func (o *object) ref() pipeline.Ref {
	return pipeline.Ref{Kind: o.kind.Name, Name: o.after.(metav1.Object).GetName()}
}

// reject marks an object that the API server would accept, but that could never run.
func (o *object) reject(why string) { o.Operation, o.Error = rejected, why }

func describeCycle(cycle []pipeline.Ref) string {
	return "its dependencies form a cycle, so none of these would run: " + pipeline.FormatPath(cycle)
}

// pipelinesIn returns the CronJobs of a namespace as they would be after the manifests are applied.
func (p *predictor) pipelinesIn(ctx context.Context, namespace string) (*view.Pipelines, error) {
	if known := p.pipelines[namespace]; known != nil {
		return known, nil
	}
	steps, loadErr := workload.LoadSteps(ctx, p.client, namespace, p.now)
	stored := view.NewPipelines(steps)
	for _, o := range p.objects {
		if o.Namespace != namespace || !o.isCronJob() {
			continue
		}
		facts := o.kind.Cron.Facts(o.after)
		if _, dependent := facts.Annotations[pipeline.AfterAnnotation]; dependent && loadErr != nil {
			return nil, fmt.Errorf("reading the upstreams of %s: %w", o.Object, loadErr)
		}
		var jobs []spec.Child
		if old := stored.Step(o.ref()); old != nil {
			facts.Status, facts.History, facts.Backfills, jobs = old.CronJob.Status, old.CronJob.History, old.CronJob.Backfills, old.Jobs()
		} else {
			facts.Created = p.now
		}
		steps = append(steps, graph.NewStep(facts, cronjob.Read(facts, time.LoadLocation, p.now.Location()), jobs))
	}
	p.pipelines[namespace] = view.NewPipelines(steps)
	return p.pipelines[namespace], nil
}

// checkCronJobDependencies reports cycles, missing upstreams and mismatched schedules. An edit of an upstream is also compared with
// the dependents that the manifests do not contain.
func (p *predictor) checkCronJobDependencies(ctx context.Context, o *object) error {
	pipelines, err := p.pipelinesIn(ctx, o.Namespace)
	if err != nil {
		return err
	}
	step := pipelines.Step(o.ref())
	if cycle := pipelines.Cycle(step.Ref); cycle != nil {
		o.reject(describeCycle(cycle))
		return nil
	}
	if step.Problem != nil {
		o.reject(step.Problem.Error())
		return nil //nolint:nilerr // reject has recorded it
	}
	if len(pipelines.Of(step.Ref)) > 0 {
		o.noteClockChanges(step, p.now)
	}
	for _, d := range step.After {
		switch up := pipelines.Step(d.Ref); {
		case up == nil:
			o.note("its upstream %s does not exist, so its runs would wait and be skipped%s", d.Ref, otherKindHint(pipelines, d.Ref))
		case up.CronJob.Spec.Suspend && !step.CronJob.Spec.Suspend:
			o.note("its upstream %s is suspended, so its runs would wait", d.Ref)
		}
		if text := pipelines.Mismatch(step.Ref, d.Ref, p.now); text != "" {
			o.note("%s", text)
		}
	}
	for _, dependent := range pipelines.Dependents(step.Ref) {
		planned := slices.ContainsFunc(p.objects, func(other *object) bool {
			return other.Namespace == o.Namespace && other.isCronJob() && other.ref() == dependent
		})
		if text := pipelines.Mismatch(dependent, step.Ref, p.now); text != "" && !planned && o.Operation != unchanged {
			o.note("%s", text)
		}
	}
	return nil
}

func otherKindHint(pipelines *view.Pipelines, missing pipeline.Ref) string {
	for _, kind := range []string{run.KindCronJob, run.KindVolcanoCronJob} {
		if other := (pipeline.Ref{Kind: kind, Name: missing.Name}); pipelines.Step(other) != nil {
			return fmt.Sprintf("; did you mean %s?", other)
		}
	}
	return ""
}
