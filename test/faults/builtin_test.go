// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// This file models what the built-in controllers of Kubernetes v1.34 and v1.37 do next to Drover, under --manage=marked.

// How long each write of the built-in CronJob controller takes.
const (
	// fastBuiltIn is an idle one, which prunes a Job long before a failover has ended.
	fastBuiltIn = 23 * time.Millisecond
	// slowBuiltIn waits for its rate limiter. With 250 CronJobs due at once, the real one is more than 15 s late.
	slowBuiltIn = 17*time.Second + 13*time.Millisecond
	// stalledBuiltIn is so late that Drover prunes first.
	stalledBuiltIn = 47*time.Second + 13*time.Millisecond
)

// expireJob is the TTL controller, which ignores spec.managedBy and waits for no CronJob. It deletes one Job or starts the timer of
// one, and reports whether it did.
func (r *run) expireJob() bool {
	for _, j := range simulate.List[*batchv1.Job](r.server) {
		finished, ttl := job.Finished(j), j.Spec.TTLSecondsAfterFinished
		if finished == nil || ttl == nil || j.DeletionTimestamp != nil {
			continue
		}
		expiry := finished.LastTransitionTime.Add(time.Duration(*ttl) * time.Second)
		if !time.Now().Before(expiry) {
			r.deleteAsBuiltIn(j, metav1.DeletePropagationForeground)
			return true
		}
		if r.wakeAt(expiry) {
			return true
		}
	}
	return false
}

// deleteAsBuiltIn deletes a Job, which stays for as long as it has a finalizer.
func (r *run) deleteAsBuiltIn(j *batchv1.Job, propagation metav1.DeletionPropagation) {
	r.tracef("a built-in controller deletes %s", nameOf(j))
	r.deleteIfExists(j, metav1.DeleteOptions{PropagationPolicy: &propagation})
	r.lastWrite = time.Now()
	r.builtInDeleted = true
}

// wakeAt makes the run take a step at that time, and reports whether none was planned yet.
func (r *run) wakeAt(at time.Time) bool {
	if slices.ContainsFunc(r.timers, func(t timer) bool { return t.at.Equal(at) }) {
		return false
	}
	r.after(time.Until(at), func() {})
	return true
}

// releaseOrphan does the part of the built-in Job controller that Drover relies on for its own Jobs under --manage=marked: it
// removes the tracking finalizer from one pod whose Job is gone, and reports whether there was one.
func (r *run) releaseOrphan() bool {
	for _, p := range simulate.List[*corev1.Pod](r.server) {
		if job.IsTracked(p) && !slices.ContainsFunc(simulate.List[*batchv1.Job](r.server), func(j *batchv1.Job) bool { return owns(j, p) }) {
			r.must(r.server.Patch(p, "metadata: {finalizers: null}", ""))
			return true
		}
	}
	return false
}

// builtInCronJobs models the CronJob controller. It reads a CronJob and its Jobs at the start of a sync, and writes the status at
// the end with that resource version. If that conflicts and the new Job is already deleted, the next sync starts the same scheduled
// time again. It prunes Jobs and updates the status of a suspended CronJob too, and so of an adopted one.
type builtInCronJobs struct {
	run     *run
	resume  func() (struct{}, bool) // the controller is a coroutine of the run
	stop    func()
	yield   func(struct{}) bool
	waiting bool // for the rate limiter
	backoff time.Duration
	retryAt time.Time
}

func newBuiltInCronJobs(r *run) *builtInCronJobs {
	b := &builtInCronJobs{run: r}
	b.resume, b.stop = iter.Pull(func(yield func(struct{}) bool) {
		for b.yield = yield; yield(struct{}{}); {
			for _, c := range simulate.List[*batchv1.CronJob](r.server) {
				b.sync(c)
			}
		}
	})
	return b
}

// act syncs all CronJobs, or continues a sync. It reports whether that wrote anything.
func (b *builtInCronJobs) act() bool {
	before := len(b.run.server.Revisions())
	if !b.waiting {
		b.resume()
	}
	if len(b.run.server.Revisions()) == before {
		return false
	}
	b.run.lastWrite = time.Now()
	return true
}

// throttle waits for the rate limiter. It returns false if the run has ended.
func (b *builtInCronJobs) throttle(request string) bool {
	b.waiting = true
	b.run.after(cmp.Or(b.run.scenario.builtInLatency, fastBuiltIn), func() { b.waiting = false })
	if !b.yield(struct{}{}) {
		return false
	}
	b.run.tracef("built-in %s", request)
	b.run.after(time.Millisecond, func() {}) // to sync again, also after a failure
	return true
}

// backOff delays the next create. The real one retries until the next scheduled time; this one ends the run if it must do so for long.
func (b *builtInCronJobs) backOff() {
	b.backoff = max(4*b.backoff, 5*time.Millisecond)
	b.retryAt = time.Now().Add(b.backoff)
	if b.backoff > 2*time.Minute {
		b.run.abort("the built-in controller keeps trying to start a time whose Job exists")
	}
	b.run.wakeAt(b.retryAt)
}

func (b *builtInCronJobs) sync(cached *batchv1.CronJob) {
	server, c := b.run.server, cached.DeepCopy()
	jobs := slices.DeleteFunc(simulate.List[*batchv1.Job](server), func(j *batchv1.Job) bool { return !metav1.IsControlledBy(j, c) })
	b.prune(jobs, batchv1.JobComplete, *c.Spec.SuccessfulJobsHistoryLimit)
	b.prune(jobs, batchv1.JobFailed, *c.Spec.FailedJobsHistoryLimit)
	c.Status.Active = slices.DeleteFunc(c.Status.Active, func(ref corev1.ObjectReference) bool {
		return !slices.ContainsFunc(jobs, func(j *batchv1.Job) bool { return j.UID == ref.UID && job.Finished(j) == nil })
	})
	for _, j := range jobs {
		if at := j.Status.CompletionTime; at != nil && (c.Status.LastSuccessfulTime == nil || c.Status.LastSuccessfulTime.Before(at)) {
			c.Status.LastSuccessfulTime = at
		}
	}
	if !*c.Spec.Suspend && c.DeletionTimestamp == nil {
		b.schedule(c, jobs)
	}
	if !equality.Semantic.DeepEqual(c.Status, cached.Status) && b.throttle("PUT the status of "+c.Name) {
		if _, err := server.Update(c, "status"); err != nil {
			b.run.tracef("built-in: %v", err)
		}
	}
}

func (b *builtInCronJobs) prune(jobs []*batchv1.Job, result batchv1.JobConditionType, limit int32) {
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(j *batchv1.Job) bool { return job.Finished(j) == nil || job.Finished(j).Type != result })
	slices.SortStableFunc(jobs, func(a, b *batchv1.Job) int {
		return cmp.Or(a.Status.StartTime, &a.CreationTimestamp).Compare(cmp.Or(b.Status.StartTime, &b.CreationTimestamp).Time)
	})
	for _, j := range jobs[:max(0, len(jobs)-int(limit))] {
		// The real one deletes such a Job again in each sync, which changes nothing.
		if j.DeletionTimestamp == nil && b.throttle("DELETE Job "+j.Name) {
			b.run.deleteAsBuiltIn(j, metav1.DeletePropagationBackground)
		}
	}
}

// schedule starts the latest time after lastScheduleTime that has passed. It knows nothing of Drover's history.
func (b *builtInCronJobs) schedule(c *batchv1.CronJob, jobs []*batchv1.Job) {
	schedule, err := cron.ParseStandard("TZ=UTC " + c.Spec.Schedule)
	b.run.must(err)
	var due time.Time
	next := schedule.Next(cmp.Or(c.Status.LastScheduleTime, &c.CreationTimestamp).Time)
	for !next.After(time.Now()) {
		due, next = next, schedule.Next(next)
	}
	if next.Sub(start) < maxDuration {
		b.run.wakeAt(next.Add(100 * time.Millisecond))
	}
	if deadline := c.Spec.StartingDeadlineSeconds; deadline != nil && time.Since(due) > time.Duration(*deadline)*time.Second {
		return
	}
	name := fmt.Sprintf("%s-%d", c.Name, due.Unix()/60)
	isActive := func(name string) bool {
		return slices.ContainsFunc(c.Status.Active, func(ref corev1.ObjectReference) bool { return ref.Name == name })
	}
	if due.IsZero() || isActive(name) || c.Spec.ConcurrencyPolicy == batchv1.ForbidConcurrent && len(c.Status.Active) > 0 {
		return
	}
	if c.Spec.ConcurrencyPolicy == batchv1.ReplaceConcurrent {
		for _, j := range jobs {
			if isActive(j.Name) && b.throttle("DELETE Job "+j.Name) {
				b.run.deleteAsBuiltIn(j, metav1.DeletePropagationBackground)
			}
		}
		c.Status.Active = nil
	}
	b.startJob(c, name, due)
}

// startJob creates the Job. If that exists, v1.34 fails and tries again after a backoff. For v1.37 it counts as created, even if it
// has finished or is being deleted.
func (b *builtInCronJobs) startJob(c *batchv1.CronJob, name string, due time.Time) {
	j := &batchv1.Job{ObjectMeta: *c.Spec.JobTemplate.ObjectMeta.DeepCopy(), Spec: c.Spec.JobTemplate.Spec}
	j.Namespace, j.Name = c.Namespace, name
	j.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(c, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
	metav1.SetMetaDataAnnotation(&j.ObjectMeta, batchv1.CronJobScheduledTimestampAnnotation, due.UTC().Format(time.RFC3339))
	if time.Now().Before(b.retryAt) || !b.throttle("POST Job "+j.Name) {
		return
	}
	if _, err := b.run.server.Create(j); !apierrors.IsAlreadyExists(err) {
		b.run.must(err)
	} else if !b.run.scenario.builtInAdoptsJobs {
		b.backOff()
		return
	}
	j, _ = simulate.Get(b.run.server, j)
	ref := corev1.ObjectReference{APIVersion: "batch/v1", Kind: "Job", Namespace: j.Namespace, Name: j.Name, UID: j.UID}
	c.Status.Active, c.Status.LastScheduleTime = append(c.Status.Active, ref), &metav1.Time{Time: due}
}
