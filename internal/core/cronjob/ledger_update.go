// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/schedule"
)

// readLedger takes the ledger from memory, merges in a stored one that it has not seen, or else starts a new one.
func (d *decision) readLedger() {
	c := d.o.CronJob
	stored := record.Stored(c)
	ledger, err := record.DecodeLedger(d.m.ledger, c.UID)
	if stored != "" && stored != d.m.stored && stored != d.m.ledger {
		// Written by another process, or restored by a user.
		if other, otherErr := record.DecodeLedger(stored, c.UID); otherErr == nil && d.isPlausible(&other) {
			other.Until = spec.Later(other.Until, earliestAnchor(c))
			if err == nil {
				ledger.Merge(other)
			} else {
				ledger, err = other, nil
				d.m.storedUntil = other.LastStart()
			}
		}
	}
	d.m.stored = stored
	d.m.urgent = d.m.urgent && stored != d.m.ledger
	if err == nil {
		d.ledger = ledger
		return
	}
	d.ledger = record.Ledger{Until: d.anchor(), Key: d.r.Key}
	if d.r.FutureOnly {
		d.ledger.Generation = c.Generation
		if c.Generation > 1 {
			d.ledger.Floor = d.o.Now // it may have been edited while no controller ran
			if c.Adopted {
				d.ledger.Floor = d.o.Now.Add(-d.o.Options.Grace) // keep a run that fell due during the handover
			}
		}
	}
	if d.r.Role == spec.Observer && c.Generation > 1 {
		d.restartLedger() // the schedule may have been a different one until now
	}
	for _, child := range d.sorted { // seed it from existing Jobs, so that adoption keeps their history
		if child.ScheduledBy(c.Name) && !child.Due.After(d.ledger.Until) {
			d.ledger.Set(d.r.Schedule, d.startOf(child))
		}
	}
}

// maxLedgerLead is how far a stored ledger may reach into the future, which it does after the clock was set back.
const maxLedgerLead = 366 * 24 * time.Hour

// isPlausible reports whether a controller could have written a stored ledger. Users can edit it, and the cost of a decision grows
// with the time that its queued entries span.
func (d *decision) isPlausible(l *record.Ledger) bool {
	c := d.o.CronJob
	if l.Until.After(d.o.Now.Add(maxLedgerLead)) {
		return false
	}
	if n := len(l.Ticks); n > 0 && l.Ticks[n-1].Through.After(spec.Later(l.Until, d.o.Now)) {
		return false
	}
	for i := range l.Ticks {
		t := &l.Ticks[i]
		queued := t.Outcome == record.Waiting || t.Outcome == record.FailedStart && t.Due.After(c.Status.LastSchedule)
		if !queued || t.Count == 1 {
			continue
		}
		if t.Due.Before(earliestAnchor(c)) {
			return false
		}
		// The entry may have been counted under another DST rule or local time zone, which shifts it by at most one day's runs.
		if s := d.r.Schedule; s != nil && l.Key == d.r.Key && t.Due.After(l.Origin) {
			const margin = 25 * time.Hour
			if t.Count > 1+s.Between(t.Due.Add(-margin), t.Through.Add(margin)).Count {
				return false
			}
		}
	}
	return true
}

// earliestAnchor returns the time before which c has had no scheduled time that could still start.
func earliestAnchor(c *spec.CronJob) time.Time {
	if c.Status.LastSchedule.IsZero() {
		return c.Created
	}
	return spec.Earlier(c.Created, c.Status.LastSchedule)
}

// startOf returns the ledger entry for an existing Job.
func (d *decision) startOf(c *spec.Child) record.Tick {
	t := record.Tick{Due: c.Due, Outcome: record.Started, Late: max(0, c.Created.Sub(c.Due.Add(d.r.Offset))), Result: c.Result}
	if c.Finished() {
		t.Took = c.RunTime()
	}
	return t.MarkWaited(d.r)
}

// suspend records the start of a suspension, by which later scheduled times are classified.
func (d *decision) suspend() {
	if d.ledger.Suspended.IsZero() {
		if d.r.Schedule != nil {
			d.updateLedger()
		}
		d.ledger.Suspended = d.o.Now
	}
}

// updateLedger records the scheduled times that have passed since the last decision, and the end of a suspension.
func (d *decision) updateLedger() {
	d.recordUntil(d.now)
	if !d.o.CronJob.Spec.Suspend && !d.ledger.Suspended.IsZero() {
		d.ledger.Suspended = time.Time{}
		if d.r.FutureOnly {
			d.ledger.Floor = d.o.Now
			d.m.urgent = true
		}
	}
	d.updateWaiting()
}

// recordUntil records the scheduled times after ledger.Until, through until. Each gets the outcome that it has if it never
// starts; candidates then finds those that still can.
func (d *decision) recordUntil(until time.Time) {
	s, l := d.r.Schedule, &d.ledger
	if s == nil || !until.After(l.Until) {
		return
	}
	from := d.lastRecorded(s)
	for _, cut := range d.outcomeBoundaries(from, until) {
		run := s.Between(from, cut)
		if run.Count == 0 {
			continue
		}
		outcome, detail := d.classify(run.Last)
		l.Add(run, outcome, detail)
		l.Ticks[len(l.Ticks)-1].Inferred = d.r.Role == spec.Observer && outcome != record.Unobserved
		from = run.Last
		l.Until = run.Last
	}
}

// lastRecorded returns the time from which to compute the scheduled times after ledger.Until.
func (d *decision) lastRecorded(s *schedule.Schedule) time.Time {
	if s.Every() == 0 {
		return d.ledger.Until
	}
	// The phase follows from the anchor.
	from := d.anchor()
	if run := s.Between(from, d.ledger.Until); run.Count > 0 {
		from = run.Last
	}
	return from
}

// recordStart records an existing Job. Call recordUntil for the earlier times first.
func (d *decision) recordStart(c *spec.Child) {
	t := d.startOf(c)
	t.Edge = d.ledger.Edge
	d.ledger.Edge = false
	d.ledger.Set(d.r.Schedule, t)
	d.ledger.Until = spec.Later(d.ledger.Until, c.Due)
}

// outcomeBoundaries splits an interval into parts whose scheduled times share an outcome, and returns the end of each, in order. A
// long outage then costs a few calls of Between, and not one per scheduled time.
func (d *decision) outcomeBoundaries(from, until time.Time) []time.Time {
	outcomeBoundaries := []time.Time{d.status.LastSchedule, d.resumed(), d.awake().Add(-1), until}
	if d.r.FutureOnly {
		outcomeBoundaries = append(outcomeBoundaries, d.ledger.Floor)
	}
	for _, c := range d.blockers() {
		outcomeBoundaries = append(outcomeBoundaries, c.Created.Add(-1), c.Ended.Add(-1))
	}
	outcomeBoundaries = append(outcomeBoundaries, d.calendarBoundaries(from, until)...)
	outcomeBoundaries = slices.DeleteFunc(outcomeBoundaries, func(t time.Time) bool { return !t.After(from) || t.After(until) })
	slices.SortFunc(outcomeBoundaries, time.Time.Compare)
	return outcomeBoundaries
}

// awake returns Observed.Awake without the spread offset. It is never in the future, even if the clock was set back.
func (d *decision) awake() time.Time { return spec.Earlier(d.o.Awake.Add(-d.r.Offset), d.now) }

// resumed returns the last instant of a suspension, without the spread offset, or the zero time. A suspension that ended
// while the controller was down counts until the controller started.
func (d *decision) resumed() time.Time {
	switch {
	case d.ledger.Suspended.IsZero():
		return time.Time{}
	case d.o.Memory.rules == nil && !d.o.CronJob.Spec.Suspend:
		return d.awake()
	}
	return d.now
}

// classify returns the outcome of a scheduled time that has passed.
func (d *decision) classify(due time.Time) (outcome record.Outcome, detail string) {
	switch {
	case d.r.Role == spec.Observer:
		return d.inferCause(due)
	case !due.After(d.status.LastSchedule):
		return record.SkippedElsewhere, ""
	case d.isSkippedDate(due):
		return record.SkippedCalendar, ""
	case !due.After(d.resumed()):
		return d.waitingOr(due, record.SkippedSuspended), ""
	case d.isBeforeEdit(due):
		return record.SkippedEdited, ""
	case !due.Before(d.awake()):
		if d.r.Queues() {
			return record.Waiting, ""
		}
		return record.MissedLate, "" // updateWaiting reopens the latest one
	}
	if name := d.blockerAt(due); name != "" {
		return d.waitingOr(due, record.SkippedActive), name
	}
	return d.waitingOr(due, record.MissedAway), ""
}

// blockerAt returns the name of a Job that was active at a scheduled time under Forbid, or "".
func (d *decision) blockerAt(due time.Time) string {
	for _, c := range d.blockers() {
		if !due.Before(c.Created) && (c.Ended.IsZero() || due.Before(c.Ended)) {
			return c.Name
		}
	}
	return ""
}

// waitingOr returns Waiting if a missed time is to be caught up, and otherwise missed.
func (d *decision) waitingOr(due time.Time, missed record.Outcome) record.Outcome {
	if d.r.CatchesUpAll() && !d.isBeforeEdit(due) {
		return record.Waiting
	}
	return missed
}

// isBeforeEdit reports whether a scheduled time must not be started because it lies before the last edit.
func (d *decision) isBeforeEdit(due time.Time) bool {
	return d.r.FutureOnly && !due.After(d.ledger.Floor)
}

// blockers returns the Jobs that block, or have blocked, a start under Forbid.
func (d *decision) blockers() []*spec.Child {
	if d.r.Concurrency != spec.Forbid || d.r.Queues() {
		return nil
	}
	var jobs []*spec.Child
	for _, c := range d.sorted {
		if spec.Lists(d.status.Active, c.UID) || c.ScheduledBy(d.o.CronJob.Name) && c.Finished() && !c.Ended.IsZero() {
			jobs = append(jobs, c)
		}
	}
	return jobs
}

// updateWaiting closes the entries that can no longer start, and marks the newest as waiting.
func (d *decision) updateWaiting() {
	l, s := &d.ledger, d.r.Schedule
	if newest := l.Find(l.Until); newest != nil && l.Until.After(d.recordedUntil) {
		missed := newest.Outcome == record.MissedAway || newest.Outcome == record.SkippedSuspended || newest.Outcome == record.SkippedActive
		switch {
		case newest.Outcome == record.MissedLate,
			d.r.Concurrency == spec.Enqueue && d.r.CatchUp == spec.CatchUpLatest && missed && !d.isBeforeEdit(l.Until),
			d.r.Concurrency == spec.Enqueue && newest.Outcome == record.MissedAway && d.onTime(l.Until, newest) && !d.isBeforeEdit(l.Until):
			l.Set(s, record.Tick{Due: l.Until, Outcome: record.Waiting})
		}
	}
	newest := d.sinceLastStart().Last // not recorded if it lies before an edit
	carried := d.carried()
	for i := range l.Ticks {
		t := &l.Ticks[i]
		if t.Outcome != record.Waiting {
			continue
		}
		switch {
		case !t.Through.After(d.status.LastSchedule) && t.IsBlocked():
			t.Outcome = record.SkippedActive
		case !t.Through.After(d.status.LastSchedule) && t.WaitsForDependency():
			d.giveUp(t) // a later run started, and a crash lost the write that skipped this one
		case !t.Through.After(d.status.LastSchedule):
			t.Outcome, t.Detail = record.SkippedElsewhere, ""
		case d.r.Queues(), t.Through.Equal(l.Until), t.Through.Equal(newest), t == carried:
		case t.WaitsForDependency():
			d.giveUp(t)
		case t.Detail != "":
			t.Outcome = record.SkippedActive
		default:
			t.Outcome = record.MissedLate
		}
	}
}
