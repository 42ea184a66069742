// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"errors"
	"fmt"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// ErrBlocked means that active Jobs and the concurrency policy prevent a manual start.
var ErrBlocked = errors.New("the concurrency policy does not allow another Job now")

// ErrDeleting means that the CronJob is being deleted and starts no more Jobs.
var ErrDeleting = errors.New("the CronJob is being deleted")

// Trigger returns the plan for a manual start: one creation, and any deletions under Replace. It needs no Memory, so a
// command can carry it out. It works on a suspended CronJob and does not affect the schedule.
//
// With respect, the Job is treated like a scheduled run: Forbid and a full Enqueue return ErrBlocked, and Replace deletes
// the active Jobs. Otherwise concurrency policies ignore it. History limits always count it.
func Trigger(o Observed, respect bool) (Plan, error) {
	c := o.CronJob
	if c.Deleting {
		return Plan{}, fmt.Errorf("triggering %s/%s: %w", c.Namespace, c.Name, ErrDeleting)
	}
	d := begin(o)
	d.syncActive()
	d.plan = Plan{Start: []spec.Start{{Name: spec.TriggerName(c.Name, o.Now), RespectConcurrency: respect}}}
	if !respect {
		return d.plan, nil
	}
	if active := len(d.status.Active); d.freeSlots() <= 0 {
		return Plan{}, fmt.Errorf("triggering %s/%s: %w: %s is active and the policy is %s", c.Namespace, c.Name, ErrBlocked,
			countedJobs(active, d.status.Active[0].Name), d.r.Concurrency)
	}
	if d.r.Concurrency == spec.Replace && !d.replace() {
		return Plan{}, fmt.Errorf("triggering %s/%s: %w: its last start is not stored yet, try again in a second", c.Namespace, c.Name,
			ErrBlocked)
	}
	return d.plan, nil
}

// DateFor returns the Start.Date of a trigger for a scheduled time. Unless the dependencies of that time are met, it also returns an
// *UnmetError. Skipped dates do not apply to triggers.
func DateFor(o Observed, due time.Time) (*spec.RunDate, error) {
	g, self := graphOf(o)
	date := g.RunDate(self, due)
	date.Early = due.After(o.Now)
	if v := g.Check(self, due); v.Cause != nil {
		return date, &graph.UnmetError{Times: record.Times{due.In(o.Rules.LocalZone())}, Causes: []record.Cause{*v.Cause}}
	}
	return date, nil
}

func countedJobs(n int, first string) string {
	if n == 1 {
		return first
	}
	return fmt.Sprintf("%s, one of %d Jobs,", first, n)
}

// ScheduledName returns the name of the regular Job for a time that the schedule would start next, and otherwise "". A trigger for
// that time must take the name: the controller may start it at the same moment, and the API server then accepts only one of the Jobs.
func ScheduledName(o Observed, due time.Time) string {
	if o.Rules.Role == spec.Observer || o.Rules.Schedule == nil || o.Rules.ZoneErr != nil || o.Rules.IsSubMinute() {
		return ""
	}
	d := replay(o)
	// A later time of a queue gets no such name, because lastScheduleTime would then pass over the earlier ones.
	if next := d.candidates(); len(next) == 0 || !next[0].Equal(due) {
		return ""
	}
	return spec.JobName(o.CronJob.Name, due)
}
