// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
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
		return false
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
	// LastSchedule, if set, must be written to the status of a released and suspended CronJob. The built-in controller does not
	// record that start before a resume, and has no start to write that this could conflict with.
	LastSchedule time.Time
	// Wake is when a hold ends without a watch event, or zero.
	Wake time.Time
}

// ReviewHolds decides on the Jobs of o that have the finalizer. It reads only stored state and ignores o.Memory, so a failed write
// or a stale cache can delay a release, but never hasten it.
func ReviewHolds(o Observed) (h Holds) {
	c := o.CronJob
	ledger, _ := record.DecodeLedger(record.Stored(c), c.UID) // an invalid one has no results
	neededByBackfill := backfill.Needs(c, o.Now)
	for i := range o.Children {
		job := &o.Children[i]
		if !job.Held {
			continue
		}
		stopped := job.Deleting && !job.Finished()
		needed := h.awaitsStart(o, job, ledger.Suspended) || neededByBackfill(job)
		// A stopped Job will never have a result.
		if ledger.Results.Kept && !stopped && !job.Due.IsZero() && !o.CannotStore {
			needed = needed || !job.Finished() || ledger.Results.Lacks(job.Due, job.Result)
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

// awaitsStart reports whether a controller would start the time of job again if its name were free. suspended is when Drover first saw
// the current suspension, or zero.
func (h *Holds) awaitsStart(o Observed, job *spec.Child, suspended time.Time) bool {
	c, r := o.CronJob, o.Rules
	if !job.ScheduledBy(c.Name) || !job.Due.After(c.Status.LastSchedule) {
		return false
	}
	if r.Role != spec.Observer {
		return true
	}
	// The CronJob was released between the creation of the Job and the status write.
	if c.Spec.Suspend {
		// A create that the built-in controller sent before the suspension may still arrive, and must find the name taken.
		if !h.waitUntil(spec.Later(job.Created, suspended).Add(releaseMargin), o.Now) {
			h.LastSchedule = spec.Later(h.LastSchedule, job.Due)
		}
		return true
	}
	if r.Schedule == nil {
		return false
	}
	// The built-in controller finds the Job by its name and records it. It never does so once the deadline or the next scheduled time
	// has passed, and then it cannot repeat the run either.
	end := r.Schedule.Next(job.Due)
	if deadline := c.Spec.StartingDeadline; deadline != nil && (end.IsZero() || job.Due.Add(*deadline).Before(end)) {
		end = job.Due.Add(*deadline)
	}
	return h.waitUntil(end.Add(releaseMargin), o.Now)
}

// releaseMargin covers the built-in controller's clock, and a request that it has already sent. The API server ends one after a minute.
const releaseMargin = time.Minute

// waitUntil reports whether end is still to come, and then requests a review at that time.
func (h *Holds) waitUntil(end, now time.Time) bool {
	if !now.Before(end) {
		return false
	}
	if h.Wake.IsZero() || end.Before(h.Wake) {
		h.Wake = end
	}
	return true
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
