// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"

	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// recordResults updates the ledger's Results from the Jobs.
func (d *decision) recordResults() {
	r := &d.ledger.Results
	if !r.Kept {
		if !d.o.HasDependents && len(d.r.After) == 0 && !slices.ContainsFunc(d.sorted, d.isTriggeredForTime) {
			return
		}
		r.Kept = true
		for _, t := range d.ledger.Ticks {
			if t.Outcome == record.Started && !t.Inferred {
				r.Add(t.Due, t.Result)
			}
		}
	}
	for i := range d.o.Children {
		if c := &d.o.Children[i]; !c.Due.IsZero() {
			r.Add(c.Due, c.Result)
		}
	}
}

func (d *decision) isTriggeredForTime(c *spec.Child) bool {
	return c.Manual && !c.Due.IsZero() && spec.BackfillIDOf(d.o.CronJob.Name, c) == 0
}

// isResultUnstored reports whether deleting c would lose a result that another CronJob may wait for.
func (d *decision) isResultUnstored(c *spec.Child) bool {
	if !d.ledger.Results.Has(c.Due, c.Result) || d.o.Options.LedgerSize == 0 {
		return false
	}
	if d.storedResults == nil {
		stored, _ := record.DecodeLedger(d.m.stored, d.o.CronJob.UID) // an invalid one has no results
		d.storedResults = &stored.Results
	}
	return !d.storedResults.Has(c.Due, c.Result)
}
