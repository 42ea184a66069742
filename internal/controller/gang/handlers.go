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

func nodeChanged(before, after *corev1.Node) bool {
	return !maps.Equal(before.Labels, after.Labels) || !equality.Semantic.DeepEqual(before.Spec, after.Spec) ||
		!equality.Semantic.DeepEqual(before.Status.Allocatable, after.Status.Allocatable)
}

func (c *Controller) requestPass() { c.passes.Add(passKey) }

func (c *Controller) resourcesFreed() {
	if c.contended.Load() {
		c.requestPass()
	}
}

func (c *Controller) defaultsChanged() {
	c.defaultsVersion.Add(1)
	c.requestPass()
}

// jobAdded covers a PodGroup that reached the cache before its Job.
func (c *Controller) jobAdded(*batch.Job) { c.resourcesFreed() }

func (c *Controller) jobUpdated(before, after *batch.Job) {
	switch {
	case before.Generation != after.Generation || before.UID != after.UID:
		c.requestPass()
	case vcjob.IsFinal(after.Status.State.Phase):
		c.resourcesFreed()
	}
}

func (c *Controller) groupAdded(*scheduling.PodGroup) { c.requestPass() }

func (c *Controller) groupUpdated(before, after *scheduling.PodGroup) {
	state := c.states.Get(after.UID)
	own := state != nil && state.overlay.IsOwnWrite(after)
	if !own {
		c.queue.Add(reconcile.KeyOf(after))
	}
	// The phase of a Job's PodGroup follows from admission. That of a plain one also ends its reservation.
	if gang.JobOf(after) == nil || before.UID != after.UID || after.DeletionTimestamp != nil || !maps.Equal(before.Labels, after.Labels) ||
		before.Annotations[batch.PreemptableKey] != after.Annotations[batch.PreemptableKey] ||
		before.Spec.Queue != after.Spec.Queue || before.Spec.PriorityClassName != after.Spec.PriorityClassName {
		c.requestPass()
	}
}

func (c *Controller) podChanged(p *corev1.Pod) {
	key := informers.GroupOfPod(p)
	if key != "" {
		c.queue.AddAfter(key, podBatchPeriod)
	}
	if key != "" && (gang.JobOf(p) == nil || whyUnschedulable(p) != "") {
		c.requestPass()
	} else {
		c.resourcesFreed()
	}
}

func (c *Controller) podUpdated(before, after *corev1.Pod) {
	moved := informers.GroupOfPod(before) != informers.GroupOfPod(after)
	if moved {
		c.podChanged(before)
	}
	if moved || before.UID != after.UID || before.Status.Phase != after.Status.Phase || before.Spec.NodeName != after.Spec.NodeName ||
		before.Spec.Resources != after.Spec.Resources || gang.IsGated(before) || gang.IsActive(before) != gang.IsActive(after) ||
		whyUnschedulable(before) != whyUnschedulable(after) {
		c.podChanged(after)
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
