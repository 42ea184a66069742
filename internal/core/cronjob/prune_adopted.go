// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// This file has the further rules for pruning an adopted CronJob. The built-in controller prunes it too, but at its default of 20
// requests a second it falls behind at a few hundred runs a minute. Drover then takes over, Job by Job:
//
//	beyond the limit, and settled ──pruneGrace──▶ pruned (run.IsPruned) ──DeletionDelay──▶ deleted
//
// The step in between hides the Job from the built-in controller. A sync of that controller chooses its Jobs first, and then waits for
// its rate limiter. If one had been deleted meanwhile, it would emit the warning FailedDelete.

const (
	// pruneGrace is how long the built-in controller gets to prune a Job. While it keeps up, Drover sends no request.
	pruneGrace = 10 * time.Second
	// DeletionDelay is how long a pruned Job stays, for a sync of the built-in controller that has already chosen it. With the default
	// workers and rate limit, such a sync deletes four Jobs a second.
	DeletionDelay = 20 * time.Second
)

// DeletedEvent returns the event for the deletion of a pruned Job.
func DeletedEvent(job string) Event {
	wording := BatchWording()
	return wording.add(nil, Deleted, job)[0]
}

// takeOverAt returns when Drover prunes a Job. planned is the result of the last decision, or zero.
//
// A create that the built-in controller sent before it saw the adoption must still find the name taken. Its own pruning cannot come
// before that create, because it runs one sync of a CronJob at a time.
func (d *decision) takeOverAt(planned time.Time) time.Time {
	if planned.IsZero() {
		planned = d.o.Now.Add(pruneGrace)
	}
	return spec.Later(planned, d.m.adoptedAt.Add(ReleaseMargin))
}

// isSettled reports whether the stored CronJob has all that a finished Job proves. Unwritten changes do not count, and neither does a
// start in the ledger: the built-in controller reads only the status.
func (d *decision) isSettled(job *spec.Child) bool {
	c := d.o.CronJob
	switch {
	case job.Held: // ReviewHolds decides
		return false
	case spec.Lists(c.Status.Active, job.UID): // the built-in controller would emit MissingJob
		return false
	case job.Result == spec.Complete && job.Ended.After(c.Status.LastSuccess):
		return false
	case !job.ScheduledBy(c.Name):
		return true
	case job.Due.After(c.Status.LastSchedule): // after a release, the built-in controller would start it again
		return false
	}
	// An entry that has been trimmed needs no result.
	t := d.storedRecord().Find(job.Due)
	return t == nil || t.Outcome != record.Started || !lacksResult(t)
}
