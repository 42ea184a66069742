// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/run"
)

// A slot of a concurrency group is occupied by each Job that
//
//   - has a stored admission, and is neither finished nor being deleted,
//   - has a grant: an admission that the cache does not show yet,
//   - is being synced with an admission, and so may create a pod although it was deleted meanwhile, or
//   - has an unfinished pod. Pods are read from the API server, because the cache may lack the newest.

const (
	// barrierCheck is how often a Job checks whether the caches have reached their barrier.
	barrierCheck = 200 * time.Millisecond
	// lingeringPodCheck is how often the next Job in line checks for the pods that keep a slot occupied.
	lingeringPodCheck = 2 * time.Second
)

// keepSlot reports whether a stored admission is valid, and then marks the Job as being synced. It is not valid if it was written by an
// earlier leader and arrived after this process had given the slot away, or if the Job waits for quota that a waiting member holds.
func (g *Gate) keepSlot(o metav1.Object, j *start.Job, hasPods bool) (keeps, stale bool) {
	if j.Group == "" {
		return true, false
	}
	g.with(o.GetNamespace(), func(n *namespace) {
		if stale = n.refresh(j.Ref) != j.UID; stale {
			return
		}
		if gr := n.groups[j.Group]; j.Queued && !hasPods && gr != nil && gr.IsWantedWithQuota(g.clock.Now()) {
			return
		}
		if m := n.member(j); m != nil {
			if m.unadmitted && !hasPods && !j.Suspended {
				return
			}
			m.unadmitted = false
		}
		n.beginSync(j)
		keeps = true
	})
	return keeps, stale
}

// slots is a group as a Job found it when it got a grant.
type slots struct {
	limit   int
	holders sets.Set[types.UID] // without that Job
	ahead   int                 // Jobs that come before it and have no grant yet
}

// takeSlot admits j if it is next in line.
func (g *Gate) takeSlot(ctx context.Context, o metav1.Object, j *start.Job, d start.Decision) (_ *start.Decision, stale bool, _ error) {
	waits := d.WaitForSlot(j.Group)
	if err := g.setBarrier(ctx, o.GetNamespace()); err != nil {
		return nil, false, err
	}
	var found *slots
	g.with(o.GetNamespace(), func(n *namespace) {
		if n.isPastBarrier() {
			found = n.grant(o, j, d.NewlyMet)
		} else {
			waits.After = barrierCheck
		}
	})
	if found == nil {
		return &waits, false, nil
	}

	pods, err := g.listPods(ctx, o.GetNamespace(), metav1.ListOptions{
		LabelSelector: start.GroupLabel + "=" + j.Group, FieldSelector: "status.phase!=Succeeded,status.phase!=Failed",
	})
	if err != nil {
		return nil, false, fmt.Errorf("listing the pods of group %s: %w", j.Group, err) // the retry uses the grant
	}
	for i := range pods.Items {
		p := &pods.Items[i]
		if holder := types.UID(p.Labels[start.HolderLabel]); holder != "" && holder != j.UID && !podstate.IsFinished(p) {
			found.holders.Insert(holder)
		}
	}
	if len(found.holders)+found.ahead < found.limit {
		d = d.Admit(j.Group)
		return &d, false, nil
	}
	g.with(o.GetNamespace(), func(n *namespace) {
		n.dropGrant(j.Ref)
		n.endSync(j.Ref)
		if m := n.member(j); m != nil {
			m.unadmitted = true
		}
	})
	waits.After = lingeringPodCheck // a pod that has exited since the list found the slot granted, and woke no Job
	return &waits, false, nil
}

// grant gives j a grant if it is among the Jobs that get the free slots. Otherwise it enqueues those, and returns nil.
func (n *namespace) grant(o metav1.Object, j *start.Job, met []*start.Job) *slots {
	n.load(j.Group)
	live := n.refresh(j.Ref) == j.UID
	if n.recheck(j) { // the cache shows its upstreams before the handler does, and older dependents must keep their turn
		for _, up := range met {
			for _, dependent := range n.g.dependents(n.name, up) {
				n.recheck(dependent)
			}
		}
	}
	if !live {
		n.wake(j.Group)
		return nil
	}
	var cached *start.Job
	m := n.member(j)
	if m != nil {
		cached = m.job
	}
	gr := n.group(j.Group)
	defer n.dropIfEmpty(j.Group)
	next, limit := gr.NextWith(j, cached, n.g.clock.Now())
	place := slices.Index(next, j)
	if place < 0 {
		if j.HasQuota {
			next = append(next, gr.queued.UnsortedList()...) // see keepSlot
		}
		for _, other := range next {
			n.g.enqueue(n.name, other)
		}
		return nil
	}
	n.setGrant(o, j.Group)
	n.beginSync(j)
	if m != nil {
		m.unadmitted = false
	}
	return &slots{limit: limit, holders: gr.Holders().Delete(j.UID), ahead: place}
}

// Done ends a sync in which Check was called for o.
func (g *Gate) Done(o metav1.Object) {
	if start.Applies(o) {
		g.with(o.GetNamespace(), func(n *namespace) { n.endSync(pipeline.Ref{Kind: run.KindOf(o), Name: o.GetName()}) })
	}
}

// PodExited passes on the slot that a finished or deleted pod may have kept occupied.
func (g *Gate) PodExited(p *corev1.Pod) {
	if name := p.Labels[start.GroupLabel]; name != "" {
		g.attaching.RLock()
		defer g.attaching.RUnlock()
		g.post(p.Namespace, func(n *namespace) { n.wake(name) })
	}
}
