// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

// maxRounds limits the status writes of one sync.
const maxRounds = 4

// unseenCheck is how often a created pod that has not appeared in the cache is checked.
const unseenCheck = 5 * time.Second

// syncJob reconciles one Job.
func (c *Controller) syncJob(ctx context.Context, key string) error {
	cached, err := c.cachedJob(key)
	if err != nil || cached == nil {
		return err
	}
	if c.managedElsewhere(cached) {
		return nil
	}
	if job.Finished(cached) != nil {
		return nil // before creating state that no later event would drop
	}
	if c.deleted.IsGone(cached.UID) {
		return nil // confirmed by the API server; the cache is behind
	}
	if m := cached.Spec.CompletionMode; m != nil && *m != batchv1.NonIndexedCompletion && *m != batchv1.IndexedCompletion {
		c.events.Event(cached, corev1.EventTypeWarning, job.ReasonUnknownCompletionMode, job.MessageUnknownMode)
		return nil
	}
	state, _ := c.states.EnsureCurrent(cached.UID, newJobState, c.jobs, cached)
	if state == nil {
		c.queue.Add(key)
		return nil
	}
	j := state.overlay.Newest(cached)
	if job.Finished(j) != nil {
		return nil
	}
	if state.tracker == nil {
		if err := c.initTracker(ctx, state, j); err != nil {
			return err
		}
	}
	s := &jobSync{c: c, key: key, state: state, job: j, action: "reconciling", began: c.clock.Now()}
	err = s.run(ctx)
	s.measure(err)
	return err
}

// initTracker builds the tracker from the cached pods. Concurrent events are already recorded in state.pending.
func (c *Controller) initTracker(ctx context.Context, state *jobState, j *batchv1.Job) error {
	state.takePending() // the cache has them, and they would pile up while this fails
	tracker, err := job.NewPodTracker(j)
	if err != nil {
		return err
	}
	// After a failover, the pod cache may not show yet which pods the previous leader counted.
	behind := j.Status.Succeeded+j.Status.Failed > 0 && !informers.IsKnown(j, informers.SeenVersion(c.pods, j.Namespace))
	pods, err := c.podsFor(j)
	if err != nil {
		return fmt.Errorf("reading the pods of Job %s from the cache: %w", reconcile.KeyOf(j), err)
	}
	for _, p := range pods {
		if behind && podstate.IsFinished(p) == job.IsTracked(p) { // about to be counted, or to be tracked in memory
			live, err := c.api.Pod(ctx, p.Namespace, p.Name)
			if apierrors.IsNotFound(err) || err == nil && live.UID != p.UID {
				continue
			}
			if err != nil {
				return fmt.Errorf("checking whether pod %q was counted: %w", p.Name, err)
			}
			p = live
		}
		tracker.Observe(p)
	}
	state.tracker = tracker
	return nil
}

// jobSync is one sync of one Job.
type jobSync struct {
	c     *Controller
	key   string
	state *jobState
	job   *batchv1.Job // changes with every write
	began time.Time

	extras   job.Extras
	start    *start.Decision // nil without start conditions
	podGroup string          // the PodGroup of new pods, if any
	action   string          // for the metrics
	wakeIn   time.Duration
	lazy     bool

	deadline    time.Time // zero unless it was still ahead at the decision
	interrupted bool      // a batch has ended early, and the Job is enqueued

	mu   sync.Mutex // guards state, errs and wakeIn during concurrent requests
	errs []error
}

func (s *jobSync) run(ctx context.Context) error {
	s.readExtras()
	tracker := s.state.tracker
	s.state.catchUp()
	if err := tracker.Follow(s.job); err != nil {
		return fmt.Errorf("tracking the pods of Job %s: %w", s.key, err)
	}
	s.dropUnseen()
	if err := s.resolve(ctx); err != nil {
		return err
	}
	if err := s.claim(ctx); err != nil {
		return err
	}
	tracker.Fold()
	tracker.RecordLosses(s.c.clock.Now())
	if err := s.group(ctx); err != nil {
		return err
	}
	defer s.c.cfg.Gate.Done(s.job)
	if proceed, err := s.admit(ctx); err != nil || !proceed {
		return err
	}

	o := s.observed()
	plan := job.Decide(o)
	if left, _ := job.DeadlineIn(o); left > 0 {
		s.deadline = o.Now.Add(left)
		s.c.queue.AddWithPriority(s.key, reconcile.Urgent, left) // before the requests, which may be slow or fail
	}
	if plan.PendingLimited {
		s.warnOnce(job.ReasonPendingPodLimit, fmt.Sprintf("Delaying new pods: "+job.MessagePendingPodLimit, o.Options.MaxPendingPods))
	}
	if plan.LossBackoff {
		s.warnOnce(job.ReasonPodsLost, job.MessagePodsLost)
	}
	s.c.log.Debug("Decided", "job", s.key, "because", plan.Because)
	if plan.AccountFirst {
		if upToDate, err := s.account(limiter.WithClass(ctx, limiter.Start)); err != nil || !upToDate || len(s.errs) > 0 {
			return errors.Join(append(s.errs, err)...) // a pod that kept its finalizer would count as failed
		}
	}
	if len(plan.Create) > 0 {
		if exists, err := s.confirmExists(ctx); err != nil || !exists {
			return err
		}
	}
	s.delete(ctx, plan.Delete)
	if s.create(ctx, plan.Create); s.interrupted {
		return errors.Join(s.errs...)
	}
	if _, err := s.account(ctx); err != nil {
		s.fail(err)
		return errors.Join(s.errs...)
	}
	if s.state.tracker == nil {
		return nil // the Job has finished
	}
	s.wake(plan.After, false)
	if len(tracker.Unseen()) > 0 {
		s.wake(unseenCheck, true)
	}
	s.arm()
	return errors.Join(s.errs...)
}

func (s *jobSync) observed() job.Observed {
	return job.Observed{
		Job: s.job, Pods: s.state.tracker, Now: s.c.clock.Now(), Settled: len(s.state.unresolved) == 0, Options: s.extras.On(s.c.cfg.Options),
		Start: s.start,
	}
}

// readExtras parses the Job's annotations and reports each set of problems once.
func (s *jobSync) readExtras() {
	var problems []string
	s.extras, problems = job.ExtrasOf(s.job)
	text := strings.Join(problems, "; ")
	if text != "" && text != s.state.annotationErrors {
		s.event(corev1.EventTypeWarning, job.ReasonInvalidAnnotation, "%s", text)
	}
	s.state.annotationErrors = text
}

// wake requests another sync within d. It ignores 0.
func (s *jobSync) wake(d time.Duration, lazy bool) {
	if d > 0 && (s.wakeIn == 0 || d < s.wakeIn) {
		s.wakeIn, s.lazy = d, lazy
	}
}

func (s *jobSync) arm() {
	switch {
	case s.wakeIn == 0:
	case s.lazy:
		s.c.queue.AddWithPriority(s.key, reconcile.Low, s.wakeIn)
	default:
		s.c.queue.AddAfter(s.key, s.wakeIn)
	}
}

// dropUnseen forgets created pods that were deleted before the watch delivered them.
func (s *jobSync) dropUnseen() {
	unseen := s.state.tracker.Unseen()
	s.state.pods.KeepMarks(unseen, reconcile.Created) // an add event that arrives before the create's response leaves its mark behind
	if len(unseen) == 0 {
		return
	}
	seen := informers.SeenVersion(s.c.pods, s.job.Namespace)
	for _, p := range unseen {
		if _, exists, err := s.c.pods.GetByKey(reconcile.KeyOf(p)); err != nil || exists {
			continue
		}
		if informers.IsKnown(p, seen) {
			s.c.log.Debug("Pod was deleted before the watch delivered it", "job", s.key, "pod", reconcile.KeyOf(p))
			s.state.tracker.Gone(p.UID)
		}
	}
}

// resolve determines the outcome of creates whose response was lost.
func (s *jobSync) resolve(ctx context.Context) error {
	for name := range s.state.unresolved {
		p, err := s.c.api.Pod(ctx, s.job.Namespace, name)
		switch {
		case apierrors.IsNotFound(err):
		case err != nil:
			staleSyncSkips.WithLabelValues("", "pods").Inc()
			return fmt.Errorf("checking whether pod %q was created: %w", name, err)
		case metav1.IsControlledBy(p, s.job):
			s.state.tracker.Created(p)
		default:
			s.state.tracker.MarkTaken(name)
		}
		delete(s.state.unresolved, name)
	}
	return nil
}

// claim adopts and releases pods. A failure stops the sync, because counting depends on ownership. A pod that changed before its
// adoption is adopted again at once; otherwise this sync would create a replacement for it.
func (s *jobSync) claim(ctx context.Context) error {
	for range maxRounds {
		if conflicted, err := s.claimOnce(ctx); err != nil || !conflicted {
			return err
		}
	}
	return fmt.Errorf("adopting pods for Job %s: they keep changing", s.key)
}

func (s *jobSync) claimOnce(ctx context.Context) (conflicted bool, err error) {
	claims := job.Claim(s.state.tracker)
	if len(claims.Adopt) > 0 {
		live, err := s.c.api.Job(ctx, s.job.Namespace, s.job.Name)
		switch {
		case err != nil:
			return false, fmt.Errorf("checking that Job %s may adopt pods: %w", s.key, err)
		case live.UID != s.job.UID:
			return false, fmt.Errorf("adopting pods for Job %s: it was replaced by a Job of the same name", s.key)
		case live.DeletionTimestamp != nil:
			return false, fmt.Errorf("adopting pods for Job %s: it is being deleted since %v", s.key, live.DeletionTimestamp)
		}
	}
	for _, a := range claims.Adopt {
		p, err := s.c.api.Adopt(ctx, s.job, a)
		if apierrors.IsConflict(err) && reconcile.IsGone(err) { // the pod has changed
			p, err = s.c.api.Pod(ctx, s.job.Namespace, a.Pod.Name)
			conflicted = true
		}
		if err := s.claimed(p, a.Pod, err); err != nil {
			return false, fmt.Errorf("adopting pod %q for Job %s: %w", a.Pod.Name, s.key, err)
		}
	}
	for _, pod := range claims.Release {
		p, err := s.c.api.Release(ctx, s.job, pod)
		if err := s.claimed(p, pod, err); err != nil {
			return false, fmt.Errorf("releasing pod %q from Job %s: %w", pod.Name, s.key, err)
		}
	}
	return conflicted, nil
}

// claimed applies the result of an adoption or release. A pod that is gone or has another owner is not an error.
func (s *jobSync) claimed(p *corev1.Pod, pod job.PodKey, err error) error {
	switch {
	case err == nil && p.UID == pod.UID:
		s.state.tracker.Observe(p)
	case err == nil, reconcile.IsGone(err), apierrors.HasStatusCause(err, metav1.CauseTypeFieldValueInvalid):
		s.state.tracker.Gone(pod.UID)
	default:
		return err
	}
	return nil
}

// account writes the status when the cadence allows it, and removes the finalizers of the pods that it lists. It
// returns false if the write conflicted or the removals were interrupted.
func (s *jobSync) account(ctx context.Context) (upToDate bool, err error) {
	cadence := job.Cadence{Batch: s.c.cfg.BatchPeriod, Gauge: s.c.cfg.PodCountUpdateDelay}
	for round := range maxRounds {
		a := job.Account(s.observed())
		if a.Status == nil {
			s.state.dirtySince = time.Time{}
			if s.untrack(ctx, a.Untrack, false); s.interrupted {
				return false, nil
			}
			if len(a.Untrack) > 0 && len(s.errs) == 0 {
				continue // count them now: a pod without the finalizer produces no watch event
			}
			return true, nil
		}
		now := s.c.clock.Now()
		if s.state.dirtySince.IsZero() {
			s.state.dirtySince = now
		}
		// Only the first write waits. The next one moves the same pods from uncountedTerminatedPods to the counters.
		if wait := cadence.Wait(a.Urgency, now, s.state.lastWrite, s.state.dirtySince); wait > 0 && round == 0 {
			s.wake(wait, true)
			return true, nil
		}
		stored, postponed, err := s.storeInTurn(s.statusContext(ctx, a), a, round)
		if !stored {
			return postponed, err
		}
		if a.Final != nil {
			s.finish(ctx, a.Untrack)
			return true, nil
		}
		if s.untrack(ctx, a.Untrack, false); s.interrupted {
			return false, nil
		}
		if len(s.errs) > 0 {
			return true, nil // the sync fails and is retried
		}
	}
	s.wake(time.Millisecond, false)
	return true, nil
}

// close releases the state of a finished Job. The overlay stays until the cache shows the terminal status, so that a
// late event cannot restart the Job.
func (s *jobSync) close() {
	s.state.tracker = nil
	s.state.setClosing(false)
	if cached := s.c.jobByUID(s.job.UID); cached == nil || job.Finished(cached) != nil {
		s.c.states.Delete(s.job.UID)
	}
}

// store writes the status, then emits its events and metrics. It returns false if the write failed or conflicted.
func (s *jobSync) store(ctx context.Context, a job.Accounting) (stored bool, err error) {
	next := &batchv1.Job{ObjectMeta: s.job.ObjectMeta, Spec: s.job.Spec, Status: *a.Status}
	if a.Annotations != nil {
		next.Annotations = a.Annotations
	}
	if a.Final != nil {
		s.state.setClosing(true)
	}
	version, err := s.c.api.StoreStatus(ctx, next, &s.job.Status)
	if err != nil {
		s.reopen()
		return false, s.handleStatusError(ctx, err)
	}
	before := &s.job.Status
	next.ResourceVersion = version
	s.job = next
	s.state.overlay.RecordWrite(next)
	s.state.lastWrite, s.state.dirtySince = s.c.clock.Now(), time.Time{}
	if err := s.state.tracker.Follow(next); err != nil {
		return false, fmt.Errorf("tracking the pods of Job %s: %w", s.key, err)
	}
	s.c.log.Debug("Stored status", "job", s.key, "because", a.Because, "active", next.Status.Active, "succeeded", next.Status.Succeeded, "failed", next.Status.Failed)
	measureStatus(next, before, a.Final)
	for _, e := range a.Events {
		s.c.events.Event(next, e.Type, e.Reason, e.Message)
	}
	return true, nil
}

// reopen clears the closing flag of a sync that will remove no finalizers. If the terminal status was stored, the event handler may
// have left the cleanup to this worker.
func (s *jobSync) reopen() {
	s.state.setClosing(false)
	if cached := s.c.jobByUID(s.job.UID); cached != nil && job.Finished(cached) != nil {
		s.c.freeFinished(cached)
	}
}

// handleStatusError rereads and enqueues the Job after a conflict.
func (s *jobSync) handleStatusError(ctx context.Context, err error) error {
	switch {
	case apierrors.IsNotFound(err) && reconcile.IsGone(err):
		return nil // the delete event follows
	case !apierrors.IsConflict(err):
		return fmt.Errorf("writing the status of Job %s: %w", s.key, err)
	}
	live, getErr := s.c.api.Job(ctx, s.job.Namespace, s.job.Name)
	// An unchanged version means that a webhook sent the 409, which must be retried with backoff.
	if getErr != nil || live.UID != s.job.UID || live.ResourceVersion == s.job.ResourceVersion {
		return fmt.Errorf("writing the status of Job %s: %w", s.key, err)
	}
	s.state.overlay.RecordRead(live)
	s.c.queue.Add(s.key)
	return nil
}

// untrack removes tracking finalizers. Failures are retried by the next sync or, for a finished Job, the orphan queue.
func (s *jobSync) untrack(ctx context.Context, pods []job.Untracking, final bool) {
	if final {
		limiter.Each(ctx, limiter.Cleanup, len(pods), func(i int) {
			if s.untrackOne(ctx, pods[i]) == nil {
				s.c.noteFreed(s.job.Namespace, pods[i].Pod)
			} else {
				s.c.orphans.AddRateLimited(podOrphanKey(&metav1.ObjectMeta{Namespace: s.job.Namespace, Name: pods[i].Pod.Name}))
			}
		})
		return
	}
	limiter.Each(s.interruptible(ctx), limiter.Status, len(pods), func(i int) {
		if err := s.untrackOne(ctx, pods[i]); err != nil {
			s.fail(fmt.Errorf("removing the tracking finalizer from pod %q: %w", pods[i].Pod.Name, err))
		}
	})
}

func (s *jobSync) untrackOne(ctx context.Context, u job.Untracking) error {
	err := s.c.api.Untrack(ctx, s.job.Namespace, u.Pod, "")
	if err != nil && !reconcile.IsGone(err) {
		return err
	}
	if u.Ruling != "" {
		podFailuresHandled.WithLabelValues(string(u.Ruling)).Inc()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.tracker.MarkUntracked(u.Pod.UID)
	return nil
}

func (s *jobSync) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errs = append(s.errs, err)
}

// measure records the sync metrics.
func (s *jobSync) measure(err error) {
	result := "success"
	if err != nil {
		result = "error"
	}
	labels := []string{completionMode(s.job), result, s.action}
	jobSyncDuration.WithLabelValues(labels...).Observe(s.c.clock.Since(s.began).Seconds())
	jobSyncs.WithLabelValues(labels...).Inc()
}

func completionMode(j *batchv1.Job) string {
	if job.IsIndexed(j) {
		return string(batchv1.IndexedCompletion)
	}
	return string(batchv1.NonIndexedCompletion)
}

// measureStatus records the metrics of a status write.
func measureStatus(j *batchv1.Job, before *batchv1.JobStatus, final *batchv1.JobCondition) {
	mode, after := completionMode(j), &j.Status
	if n := after.Succeeded - before.Succeeded; n > 0 {
		jobPodsFinished.WithLabelValues(mode, "succeeded").Add(float64(n))
	}
	if n := after.Failed - before.Failed; n > 0 {
		jobPodsFinished.WithLabelValues(mode, "failed").Add(float64(n))
	}
	if job.IsIndexed(j) {
		measureIndexes(j, before)
	}
	if final == nil {
		return
	}
	result := "succeeded"
	if final.Type == batchv1.JobFailed {
		result = "failed"
	}
	jobsFinished.WithLabelValues(mode, result, final.Reason).Inc()
}

func measureIndexes(j *batchv1.Job, before *batchv1.JobStatus) {
	limit := "global"
	if j.Spec.BackoffLimitPerIndex != nil {
		limit = "perIndex"
	}
	if n := j.Status.Succeeded - before.Succeeded; n > 0 {
		jobFinishedIndexes.WithLabelValues("succeeded", limit).Add(float64(n))
	}
	if n := job.CountIndexes(j.Status.FailedIndexes) - job.CountIndexes(before.FailedIndexes); n > 0 {
		jobFinishedIndexes.WithLabelValues("failed", limit).Add(float64(n))
	}
}
