// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/queue"
)

const (
	// countDelay is how long changes to a queue's counters are coalesced.
	countDelay = 750 * time.Millisecond
	// maxAncestors ends the walk up a hierarchy whose parents form a cycle.
	maxAncestors = 64
)

func (c *Controller) queueAdded(q *scheduling.Queue) {
	c.queue.Add(q.Name)
	c.enqueueChildren(q.Name)
}

func (c *Controller) queueUpdated(before, after *scheduling.Queue) {
	if before.UID != after.UID || before.Status.State != after.Status.State || before.Spec.Parent != after.Spec.Parent ||
		before.Annotations[scheduling.ClosedByParentKey] != after.Annotations[scheduling.ClosedByParentKey] {
		c.queueAdded(after)
	}
	if before.Spec.Parent != after.Spec.Parent {
		c.enqueueCounts(before.Spec.Parent)
	}
	c.enqueueCounts(after.Name)
}

func (c *Controller) queueDeleted(q *scheduling.Queue) {
	c.queue.Add(q.Name)
	c.enqueueCounts(q.Spec.Parent)
}

func (c *Controller) enqueueChildren(name string) {
	for _, o := range c.queues.List() {
		if q := o.(*scheduling.Queue); q.Spec.Parent == name && q.Name != name {
			c.queue.Add(q.Name)
		}
	}
}

// enqueueCounts schedules a recount of a queue, and of the ancestors whose status.allocated includes it.
func (c *Controller) enqueueCounts(name string) {
	for range maxAncestors {
		q := c.cached(name)
		if q == nil {
			return
		}
		c.queue.AddWithPriority(name, reconcile.Low, countDelay)
		if c.pods == nil {
			return
		}
		name = q.Spec.Parent
	}
}

func (c *Controller) groupChanged(g *scheduling.PodGroup) { c.enqueueCounts(g.Spec.Queue) }

func (c *Controller) groupUpdated(before, after *scheduling.PodGroup) {
	if before.Spec.Queue != after.Spec.Queue {
		c.groupDeleted(before)
	}
	if before.Spec.Queue != after.Spec.Queue || before.Status.Phase != after.Status.Phase {
		c.groupChanged(after)
	}
}

func (c *Controller) groupDeleted(g *scheduling.PodGroup) {
	if q := c.cached(g.Spec.Queue); q != nil && q.Status.State == scheduling.QueueClosing {
		c.queue.Add(q.Name) // it may be Closed now
	}
	c.groupChanged(g)
}

func (c *Controller) podChanged(p *corev1.Pod) {
	if key := informers.GroupOfPod(p); key != "" && p.Spec.NodeName != "" {
		if o, exists, err := c.groups.GetByKey(key); err == nil && exists {
			c.groupChanged(o.(*scheduling.PodGroup))
		}
	}
}

func (c *Controller) podUpdated(before, after *corev1.Pod) {
	if queue.Holds(before) != queue.Holds(after) || before.Spec.Resources != after.Spec.Resources || informers.GroupOfPod(before) != informers.GroupOfPod(after) {
		c.podChanged(after)
	}
}

func (c *Controller) commandChanged(cmd *bus.Command) {
	if name := informers.CommandQueue(cmd); name != "" {
		c.queue.Add(name)
	}
}
