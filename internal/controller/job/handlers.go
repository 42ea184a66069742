// SPDX-License-Identifier: Apache-2.0

package job

import (
	"maps"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/run"
)

// The handlers only record pod events in the Job's state and enqueue the Job: after a short delay if only a counter is
// affected, and not at all if no decision depends on the change.

func (c *Controller) jobAdded(j *batchv1.Job) {
	defer c.cfg.Gate.JobChanged(nil, j)
	if c.managedElsewhere(j) {
		if j.Spec.ManagedBy != nil {
			c.counts.inc(jobsByExternalController, *j.Spec.ManagedBy)
		}
	} else if job.Finished(j) == nil {
		c.queue.AddWithPriority(reconcile.KeyOf(j), initialPriority(j), 0)
	} else {
		c.freeFinished(j)
	}
	c.ttl.Enqueue(j)
}

// initialPriority puts a CronJob's scheduled start first, and after a restart also Jobs whose deadline is running.
func initialPriority(j *batchv1.Job) reconcile.Priority {
	scheduled := !run.ScheduledTime(j).IsZero()
	started := j.Status.StartTime != nil
	if !job.IsSuspended(j) && (scheduled && !started || started && j.Spec.ActiveDeadlineSeconds != nil) {
		return reconcile.Urgent
	}
	return reconcile.Normal
}

func (c *Controller) jobUpdated(before, after *batchv1.Job) {
	if reconcile.SameVersion(before, after) {
		return
	}
	c.cfg.Gate.JobChanged(before, after)
	c.ttl.Enqueue(after)
	if before.DeletionTimestamp == nil && after.DeletionTimestamp != nil && !c.managedElsewhere(after) {
		c.freeOwnerless(after)
	}
	switch {
	case c.managedElsewhere(after):
	case job.Finished(after) != nil:
		if job.Finished(before) == nil {
			c.freeFinished(after)
		}
	case mayStopPods(before, after):
		c.queue.AddWithPriority(reconcile.KeyOf(after), reconcile.Urgent, 0) // also hurries a running sync, which then ends early
	case before.Generation == after.Generation && c.isOwnWrite(after):
		// The event for our own status write.
	default:
		c.queue.Add(reconcile.KeyOf(after))
	}
}

func (c *Controller) jobDeleted(j *batchv1.Job) {
	c.markGone(j.UID)
	c.cfg.Gate.JobChanged(j, nil)
	if !c.managedElsewhere(j) {
		c.orphans.Add(jobOrphanKey(j))
		c.freeOwnerless(j)
	}
}

// freeOwnerless enqueues the ownerless pods that kept their finalizer because j was expected to adopt them.
func (c *Controller) freeOwnerless(j *batchv1.Job) {
	pods, err := c.podsFor(j)
	if err != nil {
		return
	}
	for _, p := range pods {
		if metav1.GetControllerOfNoCopy(p) == nil && job.IsTracked(p) {
			c.orphans.Add(podOrphanKey(p))
		}
	}
}

// isOwnWrite reports whether this version of a Job is one that we have written.
func (c *Controller) isOwnWrite(j *batchv1.Job) bool {
	state := c.states.Get(j.UID)
	return state != nil && state.overlay.IsOwnWrite(j)
}

// freeFinished drops the state of a finished Job and enqueues its pods that still have the tracking finalizer.
func (c *Controller) freeFinished(j *batchv1.Job) {
	c.freeOwnerless(j)
	if c.isClosing(j) {
		return // the worker that wrote the terminal status does this
	}
	c.states.Delete(j.UID)
	tracked, err := c.pods.ByIndex(informers.PodsOfJob, string(j.UID))
	if err != nil {
		return
	}
	for _, o := range tracked {
		if job.IsTracked(o.(*corev1.Pod)) {
			c.orphans.Add(jobOrphanKey(j))
			return
		}
	}
}

func (c *Controller) isClosing(j *batchv1.Job) bool {
	state := c.states.Get(j.UID)
	return state != nil && state.isClosing()
}

// managedElsewhere reports whether another controller manages j.
func (c *Controller) managedElsewhere(j *batchv1.Job) bool {
	return job.ManagedElsewhere(j, c.cfg.OnlyMarked)
}

func (c *Controller) podAdded(p *corev1.Pod) {
	c.countTracked(nil, p)
	ref := metav1.GetControllerOfNoCopy(p)
	if ref == nil {
		c.ownerlessChanged(p)
		return
	}
	if run.KindOfReference(ref) != run.KindJob {
		return
	}
	c.noteFor(ref, podChange{pod: p})
	wake := lazily
	switch state := c.states.Get(ref.UID); {
	case p.DeletionTimestamp != nil || podstate.IsFinished(p):
		wake = promptly
	case state != nil && state.pods.Unmark(p.UID, reconcile.Created):
		wake = never
	}
	c.wake(p, wake)
}

func (c *Controller) podUpdated(before, after *corev1.Pod) {
	if reconcile.SameVersion(before, after) {
		return
	}
	c.countTracked(before, after)
	if !podstate.IsFinished(before) && podstate.IsFinished(after) {
		c.cfg.Gate.PodExited(after)
	}
	if !job.IsTracked(after) {
		c.freed.Unmark(after.UID, untracked)
	}
	oldRef, ref := metav1.GetControllerOfNoCopy(before), metav1.GetControllerOfNoCopy(after)
	if oldRef != nil && (ref == nil || oldRef.UID != ref.UID) {
		c.noteFor(oldRef, podChange{pod: after})
		c.wake(before, promptly)
	}
	if ref == nil {
		if oldRef == nil {
			for _, j := range c.claimants(before) { // whose selector may not match any more
				c.noteJob(j, podChange{pod: after})
			}
		}
		c.ownerlessChanged(after)
		return
	}
	if run.KindOfReference(ref) != run.KindJob {
		return
	}
	when := promptly
	if oldRef != nil && oldRef.UID == ref.UID {
		when = max(relevance(before, after), c.bindingRelevance(before, after))
	}
	c.noteFor(ref, podChange{pod: after, minor: when == never})
	c.wake(after, when)
}

func (c *Controller) podDeleted(p *corev1.Pod) {
	c.countTracked(p, nil)
	c.cfg.Gate.PodExited(p)
	c.freed.Unmark(p.UID, untracked)
	ref := metav1.GetControllerOfNoCopy(p)
	if ref == nil {
		for _, j := range c.claimants(p) {
			c.noteJob(j, podChange{pod: p, gone: true})
		}
		return
	}
	if run.KindOfReference(ref) != run.KindJob {
		return
	}
	c.noteFor(ref, podChange{pod: p, gone: true})
	wake := promptly
	if podstate.IsFinished(p) && !job.IsTracked(p) {
		wake = lazily // already counted
	}
	c.wake(p, wake)
}

func (c *Controller) ownerlessChanged(p *corev1.Pod) {
	if job.IsTracked(p) {
		c.orphans.Add(podOrphanKey(p))
	}
	for _, j := range c.claimants(p) {
		c.noteJob(j, podChange{pod: p})
	}
}

func (c *Controller) noteFor(ref *metav1.OwnerReference, change podChange) {
	if state := c.states.Get(ref.UID); state != nil {
		state.note(change)
	}
}

func (c *Controller) noteJob(j *batchv1.Job, change podChange) {
	if state := c.states.Get(j.UID); state != nil {
		state.note(change)
	}
	c.queue.Add(reconcile.KeyOf(j))
}

// wakeup is how soon a Job must be synced.
type wakeup int

const (
	never wakeup = iota
	lazily
	promptly
	becameReady // promptly, or before other Jobs if the Job may now be ready
)

// relevance returns how soon a pod update requires a sync.
func relevance(before, after *corev1.Pod) wakeup {
	switch {
	case before.Status.Phase != after.Status.Phase && podstate.IsFinished(after),
		(before.DeletionTimestamp == nil) != (after.DeletionTimestamp == nil),
		!maps.Equal(before.Labels, after.Labels),
		!job.IsTracked(before) && job.IsTracked(after),
		podstate.Restarts(before) != podstate.Restarts(after):
		return promptly
	case !podstate.IsReady(before) && podstate.IsReady(after): // it may be the last one
		return becameReady
	case podstate.IsReady(before) != podstate.IsReady(after),
		before.Status.Phase != after.Status.Phase, // makes room under MaxPendingPods
		job.IsTracked(before) && !job.IsTracked(after):
		return lazily
	}
	return never
}

// bindingRelevance requests a sync when a pod's start timeout begins with its binding.
func (c *Controller) bindingRelevance(before, after *corev1.Pod) wakeup {
	if before.Spec.NodeName == after.Spec.NodeName {
		return never
	}
	if j := c.controllingJob(after); j == nil || j.Annotations[job.StartTimeoutFromAnnotation] == "" {
		return never
	}
	return lazily
}

// wake enqueues the Job that controls p. If that Job is finished or gone, it enqueues p as an orphan.
func (c *Controller) wake(p *corev1.Pod, when wakeup) {
	j := c.controllingJob(p)
	if j == nil {
		// An owner reference with the wrong name or namespace still routes events to the Job of that UID, which must drain them.
		if named := c.jobByUID(metav1.GetControllerOfNoCopy(p).UID); named != nil && when != never {
			c.queue.AddWithPriority(reconcile.KeyOf(named), reconcile.Low, c.cfg.BatchPeriod)
		}
	}
	if j == nil || job.Finished(j) != nil {
		if job.IsTracked(p) && (j == nil || !c.managedElsewhere(j) && !c.isClosing(j)) {
			c.orphans.Add(podOrphanKey(p))
		}
		return
	}
	if c.managedElsewhere(j) {
		return
	}
	switch when {
	case never:
	case promptly:
		c.queue.Add(reconcile.KeyOf(j))
	case becameReady:
		c.queue.AddWithPriority(reconcile.KeyOf(j), readyPriority(j), 0)
	case lazily:
		c.queue.AddWithPriority(reconcile.KeyOf(j), reconcile.Low, c.cfg.PodCountUpdateDelay)
	}
}

// readyPriority lets a Job whose last pod has become ready pass the Jobs that have not started. In a burst of submissions, its
// readiness would otherwise show only after the last of them.
func readyPriority(j *batchv1.Job) reconcile.Priority {
	if isReadinessAwaited(j) && j.Status.Active-ptr.Deref(j.Status.Ready, 0) <= 1 {
		return reconcile.Urgent
	}
	return reconcile.Normal
}

// isReadinessAwaited reports whether the status that shows all pods of j as ready counts as part of its start. Its submitter may wait
// for that, as JobSets and Kueue do. No client waits for a scheduled run, or for the pods that follow the first ones.
func isReadinessAwaited(j *batchv1.Job) bool {
	return j.Status.Succeeded+j.Status.Failed == 0 && run.ScheduledTime(j).IsZero()
}

// countTracked updates the metric of finished pods that have the tracking finalizer.
func (c *Controller) countTracked(before, after *corev1.Pod) {
	was := before != nil && podstate.IsFinished(before) && job.IsTracked(before)
	is := after != nil && podstate.IsFinished(after) && job.IsTracked(after)
	switch {
	case is && !was:
		c.counts.inc(terminatedPodsTracked, "add")
	case was && !is:
		c.counts.inc(terminatedPodsTracked, "delete")
	}
}
