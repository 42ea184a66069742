// SPDX-License-Identifier: Apache-2.0

package record

import (
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/schedule"
)

// maxCarried limits the runs that outlast their schedule. Each takes an entry of its own.
const maxCarried = 100

// Carry prepares the waiting runs for a change of the schedule: each gets an entry of its own, because the next schedule cannot split
// a range of old times. old may be nil. Call it before Origin moves.
func (l *Ledger) Carry(old *schedule.Schedule, r *spec.Rules) {
	var carried []Tick
	for i := range l.Ticks {
		t := &l.Ticks[i]
		waiting, detail := l.Retried(t, r), ""
		if t.Outcome == Waiting {
			waiting, detail = t.Count, t.Detail
			t.Outcome, t.Detail = SkippedLimit, "" // unless it is carried
		}
		for _, due := range t.lastTimes(old, min(waiting, maxCarried)) {
			carried = append(carried, Tick{Due: due.UTC(), Outcome: Waiting, Detail: detail})
		}
	}
	for _, t := range carried[max(0, len(carried)-maxCarried):] {
		l.SetApart(old, t)
	}
}

// lastTimes returns the last n scheduled times of t. Without its schedule, only the very last is known.
func (t *Tick) lastTimes(s *schedule.Schedule, n int) []time.Time {
	switch {
	case n == 0:
		return nil
	case n == 1 || s == nil:
		return []time.Time{t.Through}
	}
	times := s.Tail(t.Due, t.Through, n)
	if len(times) < n {
		times = slices.Insert(times, 0, t.Due)
	}
	return times
}

// SetApart is Set for an entry that Trim must not merge with the one before.
func (l *Ledger) SetApart(s *schedule.Schedule, t Tick) {
	l.Set(s, t)
	l.Find(t.Due).Edge = true
}

// Carried returns the newest run that still waits from before the schedule changed, or nil.
func (l *Ledger) Carried() *Tick {
	for i := len(l.Ticks) - 1; i >= 0; i-- {
		if t := &l.Ticks[i]; l.IsCarried(t) {
			return t
		}
	}
	return nil
}

// IsCarried reports whether t is a run that waits from before the schedule changed.
func (l *Ledger) IsCarried(t *Tick) bool {
	return l.Results.Kept && t != nil && t.Outcome == Waiting && t.Count == 1 && !t.Due.After(l.Origin)
}
