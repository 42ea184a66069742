// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// History returns the run history as of now, oldest first. It needs only API objects, so commands can call it: entries that
// the controller has not stored yet are derived from the CronJob and its Jobs.
func History(o Observed) []record.Tick {
	d := replay(o)
	d.ledger.Trim(max(o.Options.LedgerSize, minLedger))
	d.recordRuns()
	for i := range d.ledger.Ticks {
		if t := &d.ledger.Ticks[i]; t.Result == spec.Failed && d.ledger.Results.Succeeded.Has(t.Due) {
			t.Detail = record.DetailSuperseded
		}
	}
	return d.ledger.Ticks
}

// replay brings the status and the ledger up to date without a controller's memory.
func replay(o Observed) *decision {
	o.Memory = Memory{}
	if o.Rules.Role == spec.Observer {
		o.Awake = o.Now
		d := begin(o)
		d.observe()
		return d
	}
	d := begin(o)
	d.o.Memory.rules = d.r // a command is not a controller that has just restarted
	d.syncActive()
	switch {
	case d.r.Schedule == nil || o.CronJob.Deleting:
	case o.CronJob.Spec.Suspend && !d.ledger.Suspended.IsZero():
		d.recordUntil(d.now)
	default:
		d.updateLedger()
		for i := range d.ledger.Ticks {
			t := &d.ledger.Ticks[i]
			stored := !t.Due.After(d.recordedUntil)
			switch {
			case t.WaitsForDependency() && t.Through.Before(d.deadline()):
				d.giveUp(t)
			case t.Outcome == record.Waiting && t.Through.Before(d.deadline()):
				t.Outcome = record.MissedDeadline // as its controller is about to find, or has found
			case !stored && (t.Outcome == record.MissedLate || t.Outcome == record.Waiting && t.Detail == "" && !d.r.Queues()):
				t.Outcome = record.NotStarted // only its controller knows whether it was away, or rejected
			}
		}
	}
	return d
}
