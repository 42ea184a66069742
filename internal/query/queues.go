// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/query/workload"
)

const maxWaiting = 100

// Queues lists the Volcano queues by name. The list is empty without Volcano's CRDs or permission to list queues.
// It counts and lists only the PodGroups of the namespaces and kinds that f permits.
func (ix *Index) Queues(ctx context.Context, f Filter) ([]Queue, error) {
	queues, err := workload.Queues(ix.Client).List(ctx, metav1.ListOptions{})
	if apierrors.IsForbidden(err) {
		return []Queue{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("listing queues: %w", err)
	}
	items := queues.(*scheduling.QueueList).Items
	if len(items) == 0 {
		return []Queue{}, nil
	}
	var groups []scheduling.PodGroup
	_, err = ix.allowedScopes(func(namespace string) error {
		list, err := workload.PodGroups(ix.Client, namespace).List(ctx, metav1.ListOptions{})
		if err == nil {
			groups = append(groups, list.Items...)
		}
		return err
	})
	if err != nil && !apierrors.IsForbidden(err) {
		return nil, fmt.Errorf("listing PodGroups: %w", err)
	}
	inScope := f.namespaceMatcher()
	groups = slices.DeleteFunc(groups, func(g scheduling.PodGroup) bool { return !inScope(g.Namespace) || f.hides(waitingRun(&g).Ref) })
	views := make([]Queue, len(items))
	for i := range items {
		views[i] = queueView(&items[i], groups)
	}
	return views, nil
}

func queueView(q *scheduling.Queue, groups []scheduling.PodGroup) Queue {
	view := Queue{Name: q.Name, Parent: q.Spec.Parent, State: string(cmp.Or(q.Status.State, scheduling.QueueOpen)), Usage: usageOf(q)}
	var waiting []*scheduling.PodGroup
	for i := range groups {
		switch g := &groups[i]; {
		case cmp.Or(g.Spec.Queue, batch.DefaultQueue) != q.Name || g.Status.Phase == scheduling.GroupCompleted:
		case gang.IsAdmitted(g) && gang.PositionOf(g) == 0: // an overcommitted gang still waits for nodes
			view.Admitted++
		default:
			waiting = append(waiting, g)
		}
	}
	place := func(g *scheduling.PodGroup) gang.Position { return cmp.Or(gang.PositionOf(g), math.MaxInt) }
	slices.SortStableFunc(waiting, func(a, b *scheduling.PodGroup) int {
		return cmp.Or(cmp.Compare(place(a), place(b)), a.CreationTimestamp.Compare(b.CreationTimestamp.Time))
	})
	view.Waiting, view.AllWaiting = []QueuedRun{}, len(waiting)
	for _, g := range page(waiting, 0, maxWaiting) {
		view.Waiting = append(view.Waiting, QueuedRun{Run: waitingRun(g), Position: gang.PositionOf(g).String()})
	}
	return view
}

func waitingRun(g *scheduling.PodGroup) Run {
	r := Run{Ref: ptr.Deref(ownerOf(g), Ref{Namespace: g.Namespace, Name: g.Name}), State: Pending, Start: g.CreationTimestamp.Time}
	for _, c := range g.Status.Conditions {
		if c.Status == corev1.ConditionTrue {
			r.Cause = c.Message
		}
	}
	return r
}

func usageOf(q *scheduling.Queue) []Usage {
	resources := corev1.ResourceList{}
	maps.Copy(resources, q.Status.Allocated)
	maps.Copy(resources, q.Spec.Capability)
	usage := []Usage{}
	for _, name := range slices.Sorted(maps.Keys(resources)) {
		allocated := q.Status.Allocated[name]
		u := Usage{Resource: string(name), Allocated: allocated.String()}
		if limit, ok := q.Spec.Capability[name]; ok {
			if u.Capability = limit.String(); limit.Sign() > 0 {
				u.Ratio = allocated.AsApproximateFloat64() / limit.AsApproximateFloat64()
			}
		}
		usage = append(usage, u)
	}
	return usage
}
