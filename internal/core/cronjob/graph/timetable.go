// SPDX-License-Identifier: Apache-2.0

package graph

import (
	"iter"
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/schedule"
)

// This file finds a step's scheduled times. A run keeps its time through an edit: if extract moves from 02:00 to 01:00 while it runs,
// tonight's load still needs the run of 02:00. Before the first run, the current schedule applies, so that a new CronJob can
// be backfilled.

// period is a schedule that is no longer in effect. It has the times after from, through until.
type period struct {
	from, until time.Time
	schedule    *schedule.Schedule
}

func (s *Step) earlierSchedules() (past []period) {
	if s.Rules.Schedule == nil || s.Rules.ZoneErr != nil || s.Rules.Schedule.Every() > 0 {
		return nil
	}
	// The controller may not have seen the last edit yet.
	runs := s.Ledger.Runs
	runs.AddSchedule(record.Period{From: s.Ledger.Until, Source: s.Rules.Source(s.CronJob)})
	for i, next := range runs.Schedules[1:] {
		p := period{from: runs.Schedules[i].From, until: next.From, schedule: s.Rules.Earlier(runs.Schedules[i].Source)}
		if p.schedule == nil {
			p.schedule = s.Rules.Schedule
		}
		past = append(past, p)
	}
	if len(past) > 0 {
		past[0].from = s.firstUse(past[0])
	}
	return past
}

// firstUse returns the start of the first date that has runs of the first schedule. Without that whole date, or the earlier ones that
// a user has run, moving a step from 06:00 to 05:00 would give each of them a second time that has never run.
func (s *Step) firstUse(first period) time.Time {
	used := first.from
	use := func(due time.Time) {
		if due.Before(used) && spec.LatestIn(first.schedule, due).Equal(due) {
			used = due
		}
	}
	for _, r := range backfill.Records(s.CronJob) {
		if r.Started != nil {
			use(r.Started.From.Time)
		}
	}
	for _, a := range s.Ledger.Attempts {
		use(a.Due)
	}
	for i := range s.requests { // a step that waits for its upstream has not started any yet
		if pending := s.requests[i].progress.Pending; len(pending) > 0 {
			use(pending[0])
		}
	}
	if used.Equal(first.from) && !spec.LatestIn(first.schedule, first.until).After(used) {
		return used // it was corrected before its first run
	}
	start, _ := spec.DayOf(used.In(s.Rules.LocalZone()))
	return start.Add(-time.Second)
}

// Latest returns the latest scheduled time at or before t, or the zero time. s may be nil.
func (s *Step) Latest(t time.Time) time.Time {
	if s == nil || s.CronJob == nil {
		return time.Time{}
	}
	at := s.Rules.LatestTime(s.CronJob, t)
	if n := len(s.past); n > 0 && !at.After(s.past[n-1].until) {
		at = s.latestInPast(t)
	}
	// Kubernetes starts the latest past time of a new schedule, which therefore belongs to no period.
	for _, tick := range slices.Backward(s.entriesBeforeEdit()) {
		if isRun(tick) && !tick.Due.After(t) {
			return spec.Later(at, tick.Due)
		}
	}
	return at
}

func (s *Step) latestInPast(t time.Time) time.Time {
	for _, p := range slices.Backward(s.past) {
		if t.After(p.from) {
			if at := spec.LatestIn(p.schedule, spec.Earlier(t, p.until)); at.After(p.from) {
				return at
			}
		}
	}
	return s.Rules.LatestTime(s.CronJob, spec.Earlier(t, s.past[0].from))
}

func (s *Step) entriesBeforeEdit() []record.Tick {
	if !s.Ledger.Results.Kept || s.Rules.Schedule == nil {
		return nil
	}
	end, _ := s.Ledger.At(s.Ledger.Origin.Add(time.Second))
	return s.Ledger.Ticks[:end]
}

// isRun reports whether an entry is one run that has started, or has waited to.
func isRun(t record.Tick) bool {
	return t.Count == 1 && (t.Outcome == record.Started || t.Outcome == record.Waiting || t.Outcome == record.SkippedDependency)
}

// Earliest returns the first scheduled time at or after t, or the zero time.
func (s *Step) Earliest(t time.Time) time.Time {
	at := s.Latest(t)
	if at.IsZero() || !at.Before(t) {
		return at
	}
	return s.Next(at)
}

// Next returns the scheduled time that follows another, or the zero time.
func (s *Step) Next(due time.Time) time.Time {
	next := s.nextByPeriod(due).UTC()
	for _, tick := range s.entriesBeforeEdit() {
		if isRun(tick) && tick.Due.After(due) && (next.IsZero() || tick.Due.Before(next)) {
			return tick.Due
		}
	}
	return next
}

func (s *Step) nextByPeriod(t time.Time) time.Time {
	next := s.Rules.Schedule.Next(t)
	if len(s.past) == 0 || !next.IsZero() && !next.After(s.past[0].from) {
		return next
	}
	for _, p := range s.past {
		if next := p.schedule.Next(spec.Later(t, p.from)); !next.IsZero() && !next.After(p.until) {
			return next
		}
	}
	return s.Rules.Schedule.Next(spec.Later(t, s.past[len(s.past)-1].until))
}

// Times returns the last n scheduled times through until, oldest first. It includes skipped dates.
func (s *Step) Times(until time.Time, n int) (times []time.Time) {
	for at := s.Latest(until); len(times) < n && !at.IsZero(); at = s.Latest(at.Add(-time.Second)) {
		times = append(times, at)
	}
	slices.Reverse(times)
	return times
}

// Backfillable yields the times that a backfill of a range selects from, both ends included. A date keeps the times that it had,
// unless the current schedule has more on that date: a user who has changed a weekly schedule to a daily one means the new times.
func (s *Step) Backfillable(from, to time.Time) iter.Seq[time.Time] {
	current := s.Rules.Schedule
	return func(yield func(time.Time) bool) {
		for start := from; !start.After(to); {
			first, last := start, to
			if n := len(s.past); n > 0 {
				first, last = spec.DayOf(start.In(s.Rules.LocalZone()))
			}
			next := current.Next
			if len(s.past) > 0 && s.count(first, last) >= current.Between(first.Add(-time.Second), last).Count {
				next = s.Next
			}
			due := next(start.Add(-1))
			if current.Every() > 0 {
				due = s.Earliest(start) // in phase with the regular runs
			}
			for ; !due.IsZero() && !due.After(spec.Earlier(last, to)); due = next(due) {
				if !yield(due.UTC()) {
					return
				}
			}
			start = last.Truncate(time.Second).Add(time.Second)
		}
	}
}

func (s *Step) count(from, to time.Time) (n int) {
	for due := s.Next(from.Add(-1)); !due.IsZero() && !due.After(to); due = s.Next(due) {
		n++
	}
	return n
}

// droppedTime returns when a clock change jumped over a scheduled time after last, through due, if that was on another date than last.
// Otherwise it returns the zero time: an hourly schedule loses an hour, and not its input for the day.
func (s *Step) droppedTime(last, due time.Time) time.Time {
	inEffect := s.Rules.Schedule
	if i := slices.IndexFunc(s.past, func(p period) bool { return last.Before(p.until) }); i >= 0 && last.After(s.past[i].from) {
		inEffect, due = s.past[i].schedule, spec.Earlier(due, s.past[i].until)
	}
	last = last.In(s.Rules.LocalZone())
	if _, change := last.ZoneBounds(); change.IsZero() || change.After(due) || inEffect.Every() > 0 {
		return time.Time{}
	}
	at := spec.LatestIn(inEffect.WithDST(schedule.Once), due)
	_, endOfDate := spec.DayOf(last)
	if !at.After(endOfDate) || at.Equal(spec.LatestIn(inEffect, due)) || s.Rules.SkipsDate(at) {
		return time.Time{}
	}
	return at
}
