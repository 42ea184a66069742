// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// This file applies the start conditions to backfills. A backfill of a whole pipeline is one Backfill for each step: each waits for
// its upstreams, one scheduled time after the other.

// BackfillPlan is what a running backfill does next.
type BackfillPlan struct {
	Start  []spec.Start // call Backfill.Started after creating each
	Events []Event      // to emit once the progress is stored
	Wake   time.Time
}

// AdvanceBackfill drops the leading pending times that cannot run, and returns those to start. A time whose upstream run can no longer
// succeed counts as failed. created is when the backfill was requested.
func AdvanceBackfill(o Observed, b *backfill.State, created time.Time) (plan BackfillPlan) {
	g, self := graphOf(o)
	hasJob := func(due time.Time) bool { // the status write after its start was lost
		name := b.JobName(o.CronJob.Name, due)
		return slices.ContainsFunc(o.Children, func(j spec.Child) bool { return j.Name == name })
	}
	isSkipped := func(due time.Time) bool { return !b.IgnoreCalendar && g.IsSkipped(self, due) && !hasJob(due) }
	check := func(due time.Time) graph.Verdict {
		if b.IgnoreAfter || hasJob(due) {
			return graph.Verdict{}
		}
		return g.Check(self, due)
	}
	for ; len(b.Pending) > 0; b.Pending = b.Pending[1:] {
		due := b.Pending[0]
		if isSkipped(due) {
			b.Skipped++
			continue
		}
		v := check(due)
		if v.Cause != nil {
			b.WaitsFor = v.DirectCause().String()
		}
		if !v.Closed {
			break
		}
		if settled := created.Add(o.Options.CacheLag); o.Now.Before(settled) { // the cache may lack the upstream's Backfill
			plan.Wake = settled
			break
		}
		if b.Failed, b.WaitsFor = append(b.Failed, due), ""; len(plan.Events) == 0 {
			plan.Events = o.Options.Wording.add(nil, DependencySkipped, spec.FormatTime(due), fmt.Sprintf("%s (backfill %d)", v.Cause, b.ID))
		}
	}
	for _, due := range b.Pending[:max(0, min(len(b.Pending), b.MaxParallel-len(b.Active), o.Options.MaxStarts))] {
		start := spec.Start{Name: b.JobName(o.CronJob.Name, due), Due: due.In(o.Rules.Zone), Backfill: b.ID}
		start.Hold = o.Rules.Role != spec.Sole
		if isSkipped(due) || check(due).Cause != nil {
			break
		}
		start.Date = g.RunDate(self, due)
		plan.Start = append(plan.Start, start)
	}
	return plan
}
