// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/queue"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// The event handlers only enqueue keys and record when a PodGroup became Unknown.

func (c *Controller) jobAdded(j *batch.Job) {
	c.queue.Add(reconcile.KeyOf(j))
	c.cfg.Gate.JobChanged(nil, j)
	c.ttl.Enqueue(j)
}

func (c *Controller) jobUpdated(before, after *batch.Job) {
	if reconcile.SameVersion(before, after) {
		return
	}
	c.cfg.Gate.JobChanged(before, after)
	c.ttl.Enqueue(after)
	state := c.states.Get(after.UID)
	switch {
	case state != nil && state.isCleanedUp(after.ResourceVersion):
		c.states.Delete(after.UID)
	case state == nil || !state.job.IsOwnWrite(after):
		c.queue.Add(reconcile.KeyOf(after))
	}
}

func (c *Controller) jobDeleted(j *batch.Job) {
	c.states.Delete(j.UID)
	c.cfg.Gate.JobChanged(j, nil)
	dropJobMetrics(j)
	c.queue.Add(reconcile.KeyOf(j)) // to delete its remaining Commands
}

// ownerOf returns the key and UID of the Volcano Job that controls a pod or PodGroup, or "".
func ownerOf(o metav1.Object) (key string, id types.UID) {
	owner := run.OwnerOf(o)
	if owner.Kind != run.KindVolcanoJob {
		return "", ""
	}
	return o.GetNamespace() + "/" + owner.Name, owner.UID
}

func (c *Controller) podAdded(p *corev1.Pod) {
	key, id := ownerOf(p)
	if key == "" {
		return
	}
	state := c.states.Get(id)
	expected := state != nil && state.podWrites.Unmark(p.UID, reconcile.Created)
	if expected && p.DeletionTimestamp == nil && p.Status.Phase == corev1.PodPending {
		return
	}
	c.wake(key, id)
}

func (c *Controller) podUpdated(before, after *corev1.Pod) {
	key, id := ownerOf(after)
	if key == "" || reconcile.SameVersion(before, after) {
		return
	}
	if !podstate.IsFinished(before) && podstate.IsFinished(after) {
		c.cfg.Gate.PodExited(after)
	}
	if before.Status.Phase != after.Status.Phase || (before.DeletionTimestamp == nil) != (after.DeletionTimestamp == nil) ||
		podstate.Restarts(before) != podstate.Restarts(after) || podstate.IsReady(before) != podstate.IsReady(after) || readyContainers(before) != readyContainers(after) ||
		len(before.Annotations) != len(after.Annotations) {
		c.wake(key, id)
	}
}

// readyContainers returns how many containers are ready. Tasks wait for that, whatever readiness gates say.
func readyContainers(p *corev1.Pod) (n int) {
	for i := range p.Status.ContainerStatuses {
		if p.Status.ContainerStatuses[i].Ready {
			n++
		}
	}
	return n
}

func (c *Controller) podDeleted(p *corev1.Pod) {
	if _, exists, err := c.jobs.GetByKey(p.Namespace + "/" + p.Labels[batch.JobNameKey]); err == nil && exists {
		c.queue.Add(p.Namespace + "/" + p.Labels[batch.JobNameKey]) // a new Job of the same name may be waiting for the pod's name
	}
	key, id := ownerOf(p)
	if key == "" {
		return
	}
	c.cfg.Gate.PodExited(p)
	c.wake(key, id)
}

// wake enqueues a Job after a pod event; see wideSyncPeriod.
func (c *Controller) wake(key string, id types.UID) {
	if state := c.states.Get(id); state != nil {
		state.mu.Lock()
		wide, since := state.pods > wideJobPods, c.clock.Since(state.lastSync)
		state.mu.Unlock()
		if wide && since < wideSyncPeriod {
			c.queue.AddAfter(key, wideSyncPeriod-since)
			return
		}
	}
	c.queue.Add(key)
}

// groupDeleted enqueues the Job of a PodGroup, unless it is finished and cleaned up.
func (c *Controller) groupDeleted(g *scheduling.PodGroup) {
	key, id := ownerOf(g)
	if key == "" {
		return
	}
	if j, err := c.cachedJob(key); err == nil && j != nil && j.UID == id && vcjob.IsFinal(j.Status.State.Phase) && c.states.Get(id) == nil {
		return
	}
	c.queue.Add(key)
}

func (c *Controller) groupChanged(g *scheduling.PodGroup) {
	if key, id := ownerOf(g); key != "" {
		if state := c.states.Get(id); state == nil || !state.group.IsOwnWrite(g) {
			c.queue.Add(key)
		}
	}
}

func (c *Controller) groupUpdated(before, after *scheduling.PodGroup) {
	key, id := ownerOf(after)
	if key == "" || reconcile.SameVersion(before, after) {
		return
	}
	if before.Status.Phase != after.Status.Phase {
		if state := c.states.Get(id); state != nil {
			state.mu.Lock()
			state.unknownSince = time.Time{}
			if after.Status.Phase == scheduling.GroupUnknown {
				state.unknownSince = c.clock.Now()
			}
			state.mu.Unlock()
		}
		c.queue.Add(key)
		return
	}
	if !reconcile.SameConditions(before.Status.Conditions, after.Status.Conditions) || !maps.Equal(before.Annotations, after.Annotations) ||
		(before.DeletionTimestamp == nil) != (after.DeletionTimestamp == nil) || before.Generation != after.Generation {
		c.queue.Add(key)
	}
}

func (c *Controller) commandAdded(cmd *bus.Command) {
	key := informers.CommandTarget(cmd)
	if key == "" {
		return
	}
	_, pending, _ := c.commands.Get(cmd) // the handler is also called for its deletion
	j, _ := c.cachedJob(key)
	if j == nil || !pending {
		c.queue.Add(key)
		return
	}
	if state := c.states.Get(j.UID); state != nil {
		state.commanded.Store(true)
	}
	c.queue.AddWithPriority(key, reconcile.Urgent, 0) // it may stop pods, so it must not wait for the statuses of other Jobs
}

// queueChanged enqueues the Jobs that may be waiting for a queue.
func (c *Controller) queueChanged(q *scheduling.Queue) {
	for _, o := range c.jobs.List() {
		if j := o.(*batch.Job); j.Spec.Queue == q.Name && (j.Status.State.Reason == "QueueNotFound" || j.Status.State.Phase == batch.Pending && j.Status.Pending == 0) {
			c.queue.Add(reconcile.KeyOf(j))
		}
	}
}

// queueUpdated does so when a queue opens or closes.
func (c *Controller) queueUpdated(before, after *scheduling.Queue) {
	if queue.TakesJobs(before) != queue.TakesJobs(after) {
		c.queueChanged(after)
	}
}
