// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// This file decides which Jobs get spec.RecordFinalizer, and when they lose it.
//
// A Job is the only evidence of its start until the status is written, and of its result until the record is. Drover's own pruning
// waits for both. The built-in controllers do not, so next to them the finalizer keeps the Job, and with it the name, which stops
// both controllers from starting that time again.

// needsHold reports whether the built-in controllers could delete the Job of a regular run too early. starts is the number of Jobs
// that this plan creates.
func (d *decision) needsHold(starts int) bool {
	c := d.o.CronJob
	if d.r.Role == spec.Sole {
		return d.o.Options.BuiltInTTL && c.Spec.JobsExpire
	}
	if c.Spec.JobsExpire || d.ledger.Results.Kept {
		return true
	}
	// Pruning goes by start time, so every Job that has yet to finish may come to rank above this one: with a limit of 3, three
	// backfill Jobs are enough. Unstored starts count too, because status writes may be failing.
	rivals := starts - 1
	for _, job := range d.sorted {
		if !job.Finished() || d.isUnstored(job) {
			rivals++
		}
	}
	if backfill.Running(c) != nil {
		rivals += backfill.MaxParallel
	}
	for _, limit := range [...]*int32{c.Spec.SuccessfulLimit, c.Spec.FailedLimit} {
		if limit != nil && int(*limit) <= rivals {
			return true
		}
	}
	return false
}

// Holds is what to do with the Jobs that have the finalizer.
type Holds struct {
	// Release lists the Jobs whose finalizer can be removed.
	Release []Deletion
	// Stop lists the Jobs that must stay although they were deleted while they ran. The garbage collector deletes the pods of a
	// background deletion only after the Job, so these need a foreground deletion.
	Stop []Deletion
	// Status, if set, must be written to a CronJob that was released before Drover had stored a start.
	Status *spec.Status
	// Memory is for the next review.
	Memory HoldMemory
	// Wake is when a hold ends without a watch event, or zero.
	Wake time.Time
}

// HoldMemory is what a controller passes from one review to the next.
type HoldMemory struct {
	// Unheld is the latest time that Drover has started without the finalizer.
	Unheld time.Time
	// recordedSince is when the status of a released CronJob was first seen with all its held starts.
	recordedSince time.Time
}

// Interrupted reports whether job has no finalizer, and a release has kept Drover from storing its start.
//
// After a restart that can only be guessed: Drover once scheduled the CronJob, and the built-in controller has had time to record a Job
// of its own. A wrong guess makes that controller's write conflict, which is harmless only while the Job keeps its name.
func (m HoldMemory) Interrupted(c *spec.CronJob, job *spec.Child, now time.Time) bool {
	if job.Held || !job.ScheduledBy(c.Name) || !job.Due.After(c.Status.LastSchedule) {
		return false
	}
	return job.Due.Equal(m.Unheld) || c.Annotations[spec.LedgerAnnotation] != "" && KeepsNewestJob(c) && now.Sub(job.Created) > startGrace
}

// KeepsNewestJob reports whether neither a TTL nor a history limit of 0 deletes the newest Job of c.
func KeepsNewestJob(c *spec.CronJob) bool {
	keepsOne := func(limit *int32) bool { return limit == nil || *limit > 0 }
	return !c.Spec.JobsExpire && keepsOne(c.Spec.SuccessfulLimit) && keepsOne(c.Spec.FailedLimit)
}

// ReviewHolds decides on the Jobs of o that have the finalizer. It reads only stored state and ignores o.Memory, so a failed write
// or a stale cache can delay a release, but never hasten it.
func ReviewHolds(o Observed, m HoldMemory) (h Holds) {
	c := o.CronJob
	h.Memory.Unheld = m.Unheld
	ledger := record.Load(c)
	neededByBackfill := backfill.Needs(c, o.Now)
	handingOver := o.Rules.Role == spec.Observer && h.handOver(o, m.recordedSince)
	for i := range o.Children {
		job := &o.Children[i]
		if !job.Held {
			continue
		}
		stopped := job.Deleting && !job.Finished()
		unstored := o.Rules.Role != spec.Observer && job.Due.After(c.Status.LastSchedule)
		needed := job.ScheduledBy(c.Name) && (unstored || handingOver) || neededByBackfill(job)
		// No event ends the hold on the Job of an unknown backfill, and a suspended CronJob has no other alarm.
		if end := job.Created.Add(backfill.UnknownHold); neededByBackfill(job) && end.After(o.Now) {
			h.Wake = spec.Earlier(cmp.Or(h.Wake, end), end)
		}
		// A stopped Job will never have a result.
		if storesResults(o, &ledger) && !stopped && !job.Due.IsZero() {
			needed = needed || !job.Finished() || ledger.Lacks(c.Name, job)
		}
		switch {
		case !needed || c.Deleting: // a foreground deletion of the CronJob waits for its Jobs
			h.Release = append(h.Release, Deletion{Name: job.Name, UID: job.UID})
		case stopped && !job.Cascading:
			h.Stop = append(h.Stop, Deletion{Name: job.Name, UID: job.UID})
		}
	}
	return h
}

// ReleaseMargin covers a create that the built-in controller has already sent. The API server ends a request after a minute.
const ReleaseMargin = time.Minute

// handOver reports whether the regular Jobs of a released CronJob must still keep their names.
//
// If the release came between the creation of a Job and the status write, the built-in controller tries to start that time too. In
// Kubernetes 1.37 it then finds the Job and records it. In 1.34 it fails and retries until the next scheduled time, and for a
// suspended CronJob it does nothing before a resume. So Drover completes its own write. It does so for a Job without the finalizer
// too: Forbid would overlook that Job, and deleting it would start it again.
func (h *Holds) handOver(o Observed, recordedSince time.Time) bool {
	c := o.CronJob
	held, status := false, c.Status
	for i := range o.Children {
		job := &o.Children[i]
		if !job.ScheduledBy(c.Name) || !job.Held && !h.Memory.Interrupted(c, job, o.Now) {
			continue
		}
		held = held || job.Held
		if !job.Due.After(c.Status.LastSchedule) || isSuperseded(o, job.Due) {
			continue
		}
		status.LastSchedule = spec.Later(status.LastSchedule, job.Due)
		if !job.Finished() && !spec.Lists(status.Active, job.UID) { // or Forbid would overlook it
			status.Active = append(slices.Clip(status.Active), reference(o, job))
		}
	}
	if status.LastSchedule.After(c.Status.LastSchedule) {
		// A conflict is harmless for a time whose name is held, so only later times count.
		recorded := *c
		recorded.Status.LastSchedule = status.LastSchedule
		o.CronJob = &recorded
		if at := QuietAt(o); at.After(o.Now) {
			h.Wake = at
		} else {
			h.Status = &status
		}
		return true
	}
	if !held {
		return false
	}
	// A retry that the built-in controller sent before it saw the status must still find the name taken.
	h.Memory.recordedSince = cmp.Or(recordedSince, o.Now)
	if end := h.Memory.recordedSince.Add(ReleaseMargin); o.Now.Before(end) {
		h.Wake = end
		return true
	}
	return false
}

// isSuperseded reports whether a later time has come, after which the built-in controller never starts due. That is not
// certain for a suspended CronJob, whose schedule may be edited before it is resumed.
func isSuperseded(o Observed, due time.Time) bool {
	return !o.CronJob.Spec.Suspend && o.Rules.Schedule != nil && o.Rules.Schedule.Between(due, o.Now).Count > 0
}

// quietMargin is how far the next scheduled time must be for a write to a CronJob that the built-in controller schedules.
const quietMargin = 10 * time.Second

// QuietAt returns when another client can write to a CronJob that the built-in controller schedules: o.Now if it can at once, and
// else when to ask again.
//
// A write between that controller's creation of a Job and its status update makes the update conflict. If the Job is pruned before
// the retry, the run is repeated. So no scheduled time may be unrecorded, or about to come.
func QuietAt(o Observed) time.Time {
	c := o.CronJob
	r := o.Rules.ForBuiltIn(c)
	if c.Spec.Suspend || r.Schedule == nil || r.ZoneErr != nil {
		return o.Now
	}
	anchor := c.Status.LastSchedule
	if anchor.IsZero() {
		anchor = c.Created
	}
	latest := r.Schedule.Between(anchor, o.Now.Add(quietMargin))
	if latest.Count == 0 {
		return o.Now
	}
	deadline := c.Spec.StartingDeadline
	if deadline != nil && o.Now.After(latest.Last.Add(*deadline+quietMargin)) {
		return o.Now
	}
	// Under Forbid, nothing starts while a Job runs, which may be for days.
	isBlocking := func(job spec.Child) bool {
		return !job.Finished() && !job.Deleting && spec.Lists(c.Status.Active, job.UID)
	}
	if c.Spec.Concurrency == spec.Forbid && slices.ContainsFunc(o.Children, isBlocking) {
		return o.Now
	}
	return o.Now.Add(quietMargin)
}
