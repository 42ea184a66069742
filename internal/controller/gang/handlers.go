// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/queue"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// podBatchPeriod groups the events of pods that change together, because a sync counts every pod of the PodGroup.
const podBatchPeriod = 10 * time.Millisecond

// onChange returns a handler that calls f for every add and delete, and for the updates that changed selects.
func onChange[T metav1.Object](f func(), changed func(before, after T) bool) cache.ResourceEventHandler {
	return reconcile.HandlerOf(func(T) { f() }, func(before, after T) {
		if changed(before, after) {
			f()
		}
	}, func(T) { f() })
}

func versionChanged(before, after metav1.Object) bool {
	return before.GetResourceVersion() != after.GetResourceVersion()
}

func queueChanged(before, after *scheduling.Queue) bool {
	return !equality.Semantic.DeepEqual(queue.ForAdmission(before), queue.ForAdmission(after))
}

func (c *Controller) requestCycle() { c.cycles.Add(cycleKey) }

// update calls change with the lock held, and requests a cycle if it reports that a decision may be affected.
func (c *Controller) update(change func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if change() {
		c.requestCycle()
	}
}

// markStale sets one flag of c.stale. A limit needs a cycle only if some gang waits.
func (c *Controller) markStale(flag *bool, always bool) {
	c.update(func() bool {
		*flag = true
		return always || c.admission.Contended()
	})
}

func (c *Controller) queuesChanged()   { c.markStale(&c.stale.queues, false) }
func (c *Controller) quotasChanged()   { c.markStale(&c.stale.quotas, false) }
func (c *Controller) defaultsChanged() { c.markStale(&c.stale.defaults, false) }

// nodesChanged always requests a cycle: an admitted gang may have lost the nodes that it was about to use.
func (c *Controller) nodesChanged() { c.markStale(&c.stale.nodes, true) }

func (c *Controller) groupChanged(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.groupChangedLocked(key)
}

func (c *Controller) groupChangedLocked(key string) {
	c.stale.groups.Insert(key)
	c.requestCycle()
}

func (c *Controller) jobChanged(j *batch.Job) {
	for _, name := range [...]string{vcjob.GroupName(j), j.Name} { // older Volcano versions use the second name
		c.update(func() bool {
			key := j.Namespace + "/" + name
			pg, _ := c.groupOrProposal(key)
			if pg != nil {
				c.stale.groups.Insert(key)
			}
			return pg != nil
		})
	}
}

func (c *Controller) jobUpdated(before, after *batch.Job) {
	if before.Generation != after.Generation || before.Status.Version != after.Status.Version || !maps.Equal(before.Annotations, after.Annotations) ||
		vcjob.IsActive(before.Status.State.Phase) != vcjob.IsActive(after.Status.State.Phase) || (before.DeletionTimestamp == nil) != (after.DeletionTimestamp == nil) {
		c.jobChanged(after)
	}
}

func (c *Controller) groupAdded(g *scheduling.PodGroup) { c.groupChanged(reconcile.KeyOf(g)) }

func (c *Controller) groupDeleted(g *scheduling.PodGroup) {
	c.states.Delete(g.UID)
	c.groupChanged(reconcile.KeyOf(g))
}

func (c *Controller) groupUpdated(before, after *scheduling.PodGroup) {
	if state := c.states.Get(after.UID); state == nil || !state.overlay.IsOwnWrite(after) {
		c.queue.Add(reconcile.KeyOf(after))
	}
	if !equality.Semantic.DeepEqual(admissionInputs(before), admissionInputs(after)) {
		c.groupChanged(reconcile.KeyOf(after))
	}
}

// admissionInputs returns g without the fields that only record a decision.
func admissionInputs(g *scheduling.PodGroup) *scheduling.PodGroup {
	inputs := &scheduling.PodGroup{
		ObjectMeta: metav1.ObjectMeta{Labels: g.Labels, Annotations: maps.Clone(g.Annotations), OwnerReferences: g.OwnerReferences, DeletionTimestamp: g.DeletionTimestamp},
		Spec:       g.Spec,
	}
	gang.DeleteDecision(inputs.Annotations)
	if g.Status.Phase == scheduling.GroupCompleted && gang.JobOf(g) == nil { // this ends the reservation of plain pods
		inputs.Status.Phase = g.Status.Phase
	}
	return inputs
}

func (c *Controller) podAdded(p *corev1.Pod) {
	c.update(func() bool { return c.admission.SetPod(p) })
	c.enqueueGroupOf(p, podBatchPeriod)
}

func (c *Controller) podDeleted(p *corev1.Pod) {
	c.update(func() bool { return c.admission.DeletePod(p) })
	c.enqueueGroupOf(p, podBatchPeriod)
}

func (c *Controller) podUpdated(before, after *corev1.Pod) {
	c.update(func() bool { return c.admission.SetPod(after) })
	moved := gang.GroupKey(before) != gang.GroupKey(after)
	if moved {
		c.enqueueGroupOf(before, podBatchPeriod)
	}
	switch {
	case before.Status.Phase != after.Status.Phase && c.isInqueue(gang.GroupKey(after)):
		c.enqueueGroupOf(after, 0) // the phase Running must be written before a short Job deletes its PodGroup
	case moved || before.Status.Phase != after.Status.Phase || before.Spec.NodeName != after.Spec.NodeName || gang.IsGated(before) ||
		(before.DeletionTimestamp == nil) != (after.DeletionTimestamp == nil) || gang.SchedulerMessage(before) != gang.SchedulerMessage(after):
		c.enqueueGroupOf(after, podBatchPeriod)
	}
}

func (c *Controller) isInqueue(key string) bool {
	g := cached[scheduling.PodGroup](c.groups, key)
	return g != nil && g.Status.Phase == scheduling.GroupInqueue && g.Spec.MinMember <= 1
}

func (c *Controller) enqueueGroupOf(p *corev1.Pod, after time.Duration) {
	if key := gang.GroupKey(p); key != "" {
		c.queue.AddAfter(key, after)
	}
}

func (c *Controller) nativeChanged(n *schedulingv1beta1.PodGroup) {
	if ref := groupOfNative(n); ref != nil {
		c.queue.Add(n.Namespace + "/" + ref.Name)
	}
}

func nativesByGroup(o any) ([]string, error) {
	if ref := groupOfNative(o.(*schedulingv1beta1.PodGroup)); ref != nil {
		return []string{string(ref.UID)}, nil
	}
	return nil, nil
}

func groupOfNative(n *schedulingv1beta1.PodGroup) *metav1.OwnerReference {
	if ref := metav1.GetControllerOfNoCopy(n); informers.Names(ref, "PodGroup", scheduling.GroupVersion.String()) {
		return ref
	}
	return nil
}
