// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/query/workload"
)

// rejectSecondRetry fails if old was already retried, because the work that succeeded in that retry would run again.
func (o *retryOptions) rejectSecondRetry(ctx context.Context, client kubernetes.Interface, old workload.Object) error {
	list, err := o.Ref.Kind.Open(client, old.GetNamespace()).List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("looking for earlier retries: %w", err)
	}
	retryOf := map[string]workload.Object{} // the newest retry, by the name of the retried workload
	taken := map[string]bool{}
	err = meta.EachListItem(list, func(item runtime.Object) error {
		w := item.(workload.Object)
		taken[w.GetName()] = true
		if of := w.GetAnnotations()[run.RetryOfAnnotation]; retryOf[of] == nil || workload.Older(retryOf[of], w) < 0 {
			retryOf[of] = w
		}
		return nil
	})
	if err != nil {
		return err
	}
	latest := old
	for range len(retryOf) { // annotations can form a cycle
		next := retryOf[latest.GetName()]
		if next == nil || latest.GetCreationTimestamp().After(next.GetCreationTimestamp().Time) { // an older one retried a predecessor with the same name
			break
		}
		latest = next
	}
	if latest == old {
		return nil
	}
	ref, summary := workload.Ref{Kind: o.Ref.Kind, Name: latest.GetName()}, o.Ref.Kind.Summarize(latest)
	advice := o.Factory.Line("wait %s", ref.Arg())
	if summary.State.IsFinalFailure() {
		advice = o.retryLine(ref)
	}
	free := ref.Name
	for n := 1; taken[free]; n++ {
		free = job.RepeatName(o.Ref.Name, "retry", n)
	}
	return &cmdutil.Error{
		Err: fmt.Errorf("it was already retried as %s (%s)", ref.Name, summary.Status),
		Try: []string{advice, o.retryLine(o.Ref) + " --name " + free + "   # repeats the original failures anyway"},
	}
}

// retryLine returns the command that retries a workload with the template that the user has asked for.
func (o *retryOptions) retryLine(ref workload.Ref) string {
	if o.CurrentTemplate {
		return o.Factory.Line("retry %s --failed --current-template", ref.Arg())
	}
	return o.Factory.Line("retry %s --failed", ref.Arg())
}

// rejectFailedUpstream fails if an upstream of old has failed and was not retried, because the new Job would fail at once.
func (o *retryOptions) rejectFailedUpstream(ctx context.Context, client kubernetes.Interface, old workload.Object) error {
	if !start.Applies(old) {
		return nil
	}
	lists := map[string][]*start.Job{}
	for _, d := range start.Of(old).Unmet() {
		ref := workload.StepRef(d.Ref)
		if _, listed := lists[d.Kind]; !listed {
			list, err := ref.Kind.Open(client, old.GetNamespace()).List(ctx, metav1.ListOptions{})
			if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
				continue // the controller decides
			}
			if err == nil {
				err = meta.EachListItem(list, func(item runtime.Object) error {
					lists[d.Kind] = append(lists[d.Kind], start.Of(item.(workload.Object)))
					return nil
				})
			}
			if err != nil {
				return fmt.Errorf("reading upstream %s: %w", d.Ref, err)
			}
		}
		if up := start.Resolve(d.Ref, start.NamespaceOf(lists[d.Kind])); up != nil && up.Result == start.Failed && d.Condition == pipeline.Succeeded {
			return &cmdutil.Error{
				Err: fmt.Errorf("its upstream %s has failed, so it would fail again at once", up.Ref),
				Try: []string{o.Factory.Line("retry %s --failed   # then repeat this command", workload.StepRef(up.Ref).Arg())},
			}
		}
	}
	return nil
}
