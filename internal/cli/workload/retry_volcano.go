// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/dustin/go-humanize/english"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/jobflow"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/query/workload"
)

func (o *retryOptions) planVolcanoJob(old *batch.Job) (*repetition, error) {
	next := &batch.Job{ObjectMeta: o.copyMeta(old), Spec: vcjob.Rerun(old)}
	if !o.Failed {
		return &repetition{object: next, scope: scopeAll}, nil
	}
	if next.Spec = vcjob.Retry(old); len(next.Spec.Tasks) == 0 {
		return nil, job.ErrNothingFailed
	}
	// If old comes from a template that omits these, admission must choose them, because its defaults are configurable.
	next.Spec.SchedulerName, next.Spec.Queue = old.Spec.SchedulerName, old.Spec.Queue
	return &repetition{object: next, scope: listNames("task", next.Spec.Tasks, func(t batch.TaskSpec) string { return t.Name })}, nil
}

func (o *retryOptions) planFlow(ctx context.Context, client kubernetes.Interface, old *flow.JobFlow) (_ *repetition, err error) {
	next := &flow.JobFlow{ObjectMeta: o.copyMeta(old), Spec: old.Spec}
	if !o.Failed {
		return &repetition{object: next, scope: scopeAll}, nil
	}
	if next.Spec, err = o.remainingSteps(ctx, client, old); err != nil {
		return nil, err
	}
	return &repetition{object: next, scope: listNames("step", next.Spec.Flows, func(f flow.Flow) string { return f.Name })}, nil
}

func (o *retryOptions) remainingSteps(ctx context.Context, client kubernetes.Interface, old *flow.JobFlow) (flow.JobFlowSpec, error) {
	observed, err := workload.ObserveFlow(ctx, client, old.Namespace, old.Name, o.Factory.Clock.Now())
	if err != nil {
		return flow.JobFlowSpec{}, err
	}
	spec, unfinished := jobflow.Retry(observed)
	if len(unfinished) > 0 {
		names := strings.Join(unfinished, " ")
		return spec, &cmdutil.Error{
			Err: fmt.Errorf("steps that have not finished would run twice: %s", names),
			Try: []string{o.Factory.Line("wait vcjob %s", names), o.Factory.Line("cancel vcjob %s", names)},
		}
	}
	if len(spec.Flows) == 0 {
		return spec, job.ErrNothingFailed
	}
	return spec, nil
}

func (o *retryOptions) createVolcano(ctx context.Context, client kubernetes.Interface, plural string, next workload.Object) error {
	kind := o.Ref.Kind.GroupVersionKind
	next.GetObjectKind().SetGroupVersionKind(kind)
	return o.createNamed(next, func() error {
		return workload.CreateVolcano(ctx, client, kind.GroupVersion(), plural, next.GetNamespace(), next)
	})
}

// copyMeta returns the metadata of old for the new workload. It drops the keys set by old's creator and adds a link to old.
func (o *retryOptions) copyMeta(old metav1.Object) metav1.ObjectMeta {
	m := metav1.ObjectMeta{Namespace: old.GetNamespace(), Labels: maps.Clone(old.GetLabels()), Annotations: maps.Clone(old.GetAnnotations())}
	for _, key := range []string{
		corev1.LastAppliedConfigAnnotation, run.RetryOfAnnotation, run.RerunOfAnnotation,
		batch.FlowOfKey, batch.TemplateOfKey, batch.ScheduledKey,
	} {
		delete(m.Labels, key)
		delete(m.Annotations, key)
	}
	start.ForRepeat(old, m.Annotations)
	run.KeepScheduledTime(old, &m)
	link := run.RerunOfAnnotation
	if o.Failed {
		link = run.RetryOfAnnotation
	}
	metav1.SetMetaDataAnnotation(&m, link, old.GetName())
	return m
}

// listNames returns "task a" or "tasks a, b".
func listNames[T any](noun string, items []T, name func(T) string) string {
	names := make([]string, len(items))
	for i, item := range items {
		names[i] = name(item)
	}
	return english.PluralWord(len(items), noun, "") + " " + strings.Join(names, ", ")
}
