// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// BackfillRequest selects the scheduled times of a new backfill.
type BackfillRequest struct {
	From, To    time.Time // both inclusive, after 1970 and not in the future
	MaxParallel int
	Rerun       bool // also run the times that have run, or may have
}

// BackfillTime is one scheduled time in the range of a request.
type BackfillTime struct {
	Due  time.Time `json:"due"`
	Job  string    `json:"job,omitempty"`
	Skip string    `json:"skip,omitempty"` // why it gets no Job
}

// PlanBackfill returns the backfill that follows the CronJob's previous one, and what it does with each scheduled time.
// The backfill is Done if every time is skipped.
func PlanBackfill(o Observed, req BackfillRequest) (Backfill, []BackfillTime, error) {
	c := o.CronJob
	previous, err := ReadBackfill(c)
	switch {
	case err != nil:
		return Backfill{}, nil, err
	case c.Deleting:
		return Backfill{}, nil, ErrDeleting
	case !previous.Done():
		return Backfill{}, nil, fmt.Errorf("backfill %d is still in progress (%s): use --wait or --cancel", previous.ID, previous.Progress())
	}
	d := replay(o)
	times, err := d.timesBetween(req.From, req.To)
	if err != nil {
		return Backfill{}, nil, err
	}
	b := Backfill{UID: c.UID, ID: previous.ID + 1, MaxParallel: req.MaxParallel}
	for slices.ContainsFunc(o.Children, func(j Child) bool { return j.Name == b.JobName(c.Name, j.Due) }) {
		b.ID++ // the annotation was removed, but the Jobs of that ID remain
	}
	plan := make([]BackfillTime, len(times))
	for i, due := range times {
		plan[i].Due = due
		if !req.Rerun {
			plan[i].Skip = d.whyNotBackfill(due, &previous)
		}
		if plan[i].Skip == "" {
			plan[i].Job, b.Pending = b.JobName(c.Name, due), append(b.Pending, due)
		}
	}
	if b.Done() {
		return b, plan, nil
	}
	covers := [2]int64{b.Pending[0].Unix(), b.Pending[len(b.Pending)-1].Unix()}
	b.Covered = append(previous.Covered, covers)
	// Scattered failures take the most room. If the progress could not be stored, the backfill would stall.
	const bytesPerRun, bytesForCounters = 10, 256
	room := LedgerRoom(c) + len(c.Annotations[BackfillAnnotation]) - len(c.Annotations[LedgerAnnotation])
	if len(b.Encode())+bytesPerRun*len(b.Pending)+bytesForCounters > room {
		return Backfill{}, nil, errors.New("its progress would not fit in the 256 KiB of annotations: use a shorter range")
	}
	return b, plan, nil
}

// timesBetween lists the scheduled times in a range, which may begin before the CronJob was created.
func (d *decision) timesBetween(from, to time.Time) ([]time.Time, error) {
	s := d.r.schedule
	if err := cmp.Or(d.r.zoneErr, d.r.parseErr); err != nil {
		return nil, fmt.Errorf("reading the schedule: %w", err)
	}
	if d.r.isSubMinute() {
		return nil, fmt.Errorf("the schedule %q fires more than once a minute, but Jobs are named by the minute", s)
	}
	due := s.Next(from.Add(-1))
	if period := s.Every(); period > 0 { // keep the phase of the regular runs
		due = from.Add((d.anchor().Sub(from)%period + period) % period)
	}
	var times []time.Time
	for ; !due.IsZero() && !due.After(to); due = s.Next(due) {
		if len(times) == MaxBackfillRuns {
			return nil, fmt.Errorf("the range has more than %d scheduled times: end it before %s", MaxBackfillRuns, formatTime(due))
		}
		times = append(times, due.UTC())
	}
	return times, nil
}

// whyNotBackfill returns why running a scheduled time could repeat it, or "".
func (d *decision) whyNotBackfill(due time.Time, previous *Backfill) string {
	t, last := d.ledger.find(due), d.status.LastSchedule
	switch {
	case slices.ContainsFunc(previous.Covered, func(r [2]int64) bool { return r[0] <= due.Unix() && due.Unix() <= r[1] }):
		return "covered by an earlier backfill"
	case d.ledger.started(due), due.Equal(last), slices.ContainsFunc(d.sorted, func(j *Child) bool { return j.Due.Equal(due) }):
		return "already ran"
	case t == nil && due.After(d.o.CronJob.Created) && due.Before(last), t != nil && (t.Outcome == SkippedElsewhere || t.Outcome == Unobserved):
		return "may have run: not in the run history"
	case due.After(d.anchor()) && !d.tooLate(due) && (t != nil && d.r.queues() && d.waits(t) || !due.Before(d.passed().Last) && d.mayCatchUp(t)):
		return "left to the schedule, which can still start it"
	}
	return ""
}

// mayCatchUp reports whether the latest scheduled time can still start. Its ledger entry t may be nil.
func (d *decision) mayCatchUp(t *Tick) bool {
	return d.r.catchUp != CatchUpNone || t == nil || t.Outcome == Waiting || t.Outcome == FailedStart || t.Outcome == causeUnknown
}
