// SPDX-License-Identifier: Apache-2.0

package record

import (
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// Losses counts the scheduled times of a ledger that will not run, other than through a suspension or an edit.
type Losses struct {
	Missed, Skipped int
	LastMissed      time.Time
}

// Losses counts the ledger's missed and skipped runs.
func (l *Ledger) Losses(r *spec.Rules) Losses {
	var sum Losses
	for i := range l.Ticks {
		switch t := &l.Ticks[i]; t.Outcome {
		case SkippedActive, SkippedLimit, SkippedDependency:
			sum.Skipped += t.Count
		case MissedAway, MissedDeadline, MissedLate, FailedStart:
			retried := l.Retried(t, r)
			sum.Missed += t.Count - retried
			if retried == 0 {
				sum.LastMissed = t.Through
			} else if retried < t.Count && r.Schedule != nil {
				sum.LastMissed = spec.Later(t.Due, r.Schedule.Between(t.Due, t.Through.Add(-1)).Last)
			}
		default:
		}
	}
	return sum
}

// Retried returns how many scheduled times of t failed to start and are still being retried.
func (l *Ledger) Retried(t *Tick, r *spec.Rules) int {
	switch {
	case t.Outcome != FailedStart:
		return 0
	case r.Queues() && t.Due.After(l.LastStart()) && t.Due.After(l.Origin):
		return t.Count
	case t.Through.Equal(l.Until):
		return 1
	}
	return 0
}
