// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// Summary holds the times that monitoring needs of a CronJob. A zero time means none.
type Summary struct {
	LastSuccess, LastFailure time.Time // when a Job finished, retries and reruns included
	LastMissed               time.Time // the scheduled time of the latest missed run
	// NextRun is when the next Job should start. It lies in the past while a run is overdue or blocked by an active Job.
	// A wait for an upstream is normal, so it does not count.
	NextRun time.Time
}

// Summarize returns the summary of a CronJob, using only API objects.
func Summarize(o Observed) Summary {
	d := replay(o)
	return summarize(o, d.status, &d.ledger)
}

func summarize(o Observed, status spec.Status, l *record.Ledger) Summary {
	c, r := o.CronJob, o.Rules
	s := Summary{LastSuccess: status.LastSuccess, LastMissed: l.Losses(r).LastMissed}
	for i := range o.Children {
		s.add(o.Children[i].Result, o.Children[i].Ended)
	}
	pruned := s.LastFailure.IsZero() // the ledger is less exact than a Job
	for _, a := range l.Attempts {
		s.add(a.Result, a.Ended)
	}
	var next time.Time
	held := slices.ContainsFunc(l.Ticks, record.Tick.WaitsForDependency)
	for i := range l.Ticks {
		t := &l.Ticks[i]
		if pruned && t.Result == spec.Failed {
			s.LastFailure = spec.Later(s.LastFailure, t.Due.Add(r.Offset+t.Late+t.Took).Truncate(time.Second))
		}
		canStart := t.Outcome == record.Waiting || t.Outcome == record.NotStarted && t.Through.Equal(l.Until) || l.Retried(t, r) > 0
		if next.IsZero() && !held && canStart {
			next = t.Through
			if r.Queues() {
				next = t.Due
			}
		}
	}
	if c.Spec.Suspend || c.Deleting || r.Schedule == nil || r.ZoneErr != nil {
		return s
	}
	if next.IsZero() {
		from := status.LastSchedule
		if from.IsZero() {
			from = c.Created
		}
		next = r.FirstNotSkipped(r.Schedule.Next(spec.Later(from, r.Schedule.Between(from, l.Until).Last)))
	}
	if !next.IsZero() {
		s.NextRun = next.Add(r.Offset)
	}
	return s
}

func (s *Summary) add(result spec.Result, ended time.Time) {
	switch result {
	case spec.Complete:
		s.LastSuccess = spec.Later(s.LastSuccess, ended)
	case spec.Failed:
		s.LastFailure = spec.Later(s.LastFailure, ended)
	default: // neither
	}
}
