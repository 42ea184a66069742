// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

const (
	// startGrace is how long the built-in controller gets to create a Job before the run is recorded as waiting.
	startGrace = 10 * time.Second
	// maxClockSkew is how far lastScheduleTime may lie in the future and still count as a run.
	maxClockSkew = time.Minute
)

// observe records the runs of a CronJob that the built-in controller schedules. It plans no action.
func (d *decision) observe() {
	c, l := d.o.CronJob, &d.ledger
	if l.Key != d.r.Key {
		d.restartLedger()
	}
	d.recordSchedule()
	d.recordStarts()
	d.inferResults()
	if c.Deleting || d.r.Schedule == nil || d.r.ZoneErr != nil {
		return
	}
	if l.Suspended.IsZero() {
		d.recordUntil(d.now.Add(-startGrace))
	} else {
		d.recordUntil(d.now)
	}
	d.updateObservedWaiting()
	if c.Spec.Suspend {
		if l.Suspended.IsZero() {
			l.Suspended = d.now
		}
		return
	}
	l.Suspended = time.Time{}
	if next := d.r.Schedule.Next(d.lastRecorded(d.r.Schedule)); !next.IsZero() {
		d.wake(next.Add(startGrace))
	}
}

// restartLedger makes no claim about the times that the current schedule yields before now.
func (d *decision) restartLedger() {
	l := &d.ledger
	d.dropQueue()
	l.Until = spec.Later(l.Until, d.now.Truncate(time.Second))
	l.Origin, l.Key, l.Edge = l.Until, d.r.Key, true
}

// recordStarts records the runs that the Jobs and lastScheduleTime prove.
func (d *decision) recordStarts() {
	l := &d.ledger
	for _, c := range d.sorted {
		if !c.ScheduledBy(d.o.CronJob.Name) {
			continue
		}
		if t := l.Find(c.Due); t == nil || t.Outcome != record.Started || t.Late < 0 {
			d.recordUntil(spec.Earlier(d.now, c.Due.Add(-1)))
			d.recordStart(c)
		}
		d.recordResult(c)
	}
	last := d.status.LastSchedule.UTC()
	if !last.IsZero() && !l.Started(last) && spec.Minute(last) != spec.Minute(l.LastStart()) && last.Before(d.now.Add(maxClockSkew)) {
		d.recordUntil(spec.Earlier(d.now, last.Add(-1)))
		l.Set(d.r.Schedule, record.Tick{Due: last, Outcome: record.Started, Late: -time.Second, Inferred: true})
		l.Until = spec.Later(l.Until, last)
	}
}

// inferResults closes the runs whose Job has left both the cluster and the status without Drover seeing it finish.
func (d *decision) inferResults() {
	for i := range d.ledger.Ticks {
		t := &d.ledger.Ticks[i]
		if t.Outcome != record.Started || t.Result != spec.Running || t.Due.After(d.status.LastSchedule) {
			continue
		}
		name := spec.JobName(d.o.CronJob.Name, t.Due)
		if slices.ContainsFunc(d.sorted, func(c *spec.Child) bool { return c.Name == name }) ||
			slices.ContainsFunc(d.status.Active, func(ref corev1.ObjectReference) bool { return ref.Name == name }) {
			continue
		}
		t.Result, t.Inferred = spec.Gone, true
		switch latest, succeededSince := t.Due.Equal(d.status.LastSchedule), !d.status.LastSuccess.Before(t.Due); {
		case latest && succeededSince:
			t.Result = spec.Complete
		case !latest && !succeededSince && d.r.Concurrency == spec.Replace:
			t.Result = spec.Replaced
		}
	}
}

// inferCause returns the most likely reason why a scheduled time has no Job.
func (d *decision) inferCause(due time.Time) (outcome record.Outcome, detail string) {
	unobserved := due.Before(d.awake()) && !due.After(d.status.LastSchedule)
	switch blocker := d.blockerAt(due); {
	case !unobserved && !due.After(d.resumed()):
		return record.SkippedSuspended, ""
	case blocker != "":
		return record.SkippedActive, blocker
	case unobserved:
		return record.Unobserved, ""
	case d.r.IsSubMinute():
		return record.SkippedMinute, ""
	}
	return record.MissedLate, ""
}

// updateObservedWaiting keeps the latest scheduled time waiting while the built-in controller may still start it.
func (d *decision) updateObservedWaiting() {
	l := &d.ledger
	isNew := l.Until.After(d.recordedUntil)
	if t := l.Find(l.Until); t != nil && isNew && (t.Outcome == record.MissedLate || t.Outcome == record.SkippedActive) {
		l.Set(d.r.Schedule, record.Tick{Due: l.Until, Outcome: record.Waiting, Detail: t.Detail, Inferred: true})
	}
	for i := range l.Ticks {
		t := &l.Ticks[i]
		if t.Outcome != record.Waiting {
			continue
		}
		if t.WaitsForDependency() { // from before a forced release
			t.Detail = ""
		}
		t.Inferred = true
		switch late := d.tooLate(t.Through); {
		case t.Through.Equal(l.Until) && !late:
			if deadline := d.o.CronJob.Spec.StartingDeadline; deadline != nil {
				d.wake(t.Through.Add(*deadline + time.Second))
			}
		case d.mayHaveRunUnseen(t.Through):
			t.Outcome, t.Detail, t.Inferred = record.Unobserved, "", false
		case t.Detail != "":
			t.Outcome = record.SkippedActive
		case late:
			t.Outcome = record.MissedDeadline
		default:
			t.Outcome = record.MissedLate
		}
	}
}

// mayHaveRunUnseen reports whether the built-in controller may have started a time, and pruned its Job, while Drover was down.
func (d *decision) mayHaveRunUnseen(due time.Time) bool {
	if !due.Before(d.status.LastSchedule) {
		return false // the status would show that start
	}
	return d.r.Schedule.Next(due).Add(startGrace).Before(d.awake()) && d.blockerAt(due) == ""
}

// builtInCandidate returns the scheduled time that the built-in controller starts as soon as the concurrency policy
// allows, or the zero time.
func (d *decision) builtInCandidate() time.Time {
	if run := d.sinceLastStart(); run.Count > 0 && !d.tooLate(run.Last) && !d.sharesMinute(run.Last) {
		return run.Last
	}
	return time.Time{}
}
