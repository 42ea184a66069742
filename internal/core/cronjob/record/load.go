// SPDX-License-Identifier: Apache-2.0

package record

import (
	"slices"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// Load returns the whole stored record of a CronJob whose CronJobHistory is attached. An invalid part proves nothing, and is left out.
func Load(c *spec.CronJob) Ledger {
	l, _ := DecodeLedger(Stored(c), c.UID)
	if earlier, ok := Inherited(c); ok {
		l.Merge(earlier)
	}
	if runs, ok := StoredRuns(c); ok {
		l.Runs = runs
	}
	return l
}

// RunsText returns the RunsAnnotation of c's CronJobHistory, or "".
func RunsText(c *spec.CronJob) string {
	if c.History == nil {
		return ""
	}
	return c.History.Annotations[spec.RunsAnnotation]
}

// StoredRuns returns the Runs in c's CronJobHistory, or false if it has none. They outrank the results in the ledger's annotation,
// which "kubectl replace" removes or sets back. That annotation is written first, though, so it may have further results.
func StoredRuns(c *spec.CronJob) (Runs, bool) {
	r, stored, ok := decodeRuns(RunsText(c))
	if !ok {
		return r, false
	}
	text := Stored(c)
	if Checksum(text) == stored.Ledger && text == c.History.Ledger {
		return r, true
	}
	l, _ := DecodeLedger(text, c.UID)
	if Checksum(c.History.Ledger) != stored.Ledger {
		r.afterRollback(l.Results)
	}
	r.Results.Merge(l.Results)
	return r, true
}

// afterRollback takes over what an earlier release has recorded since r was stored. It adds only to the ledger's sets, so a success
// there that r lacks is a later attempt.
func (r *Runs) afterRollback(later Results) {
	r.Tracked = false
	for _, due := range later.Succeeded.Newest(maxMerged) {
		if r.Results.At(due) != RunSucceeded {
			from, to := r.listed(due)
			r.Attempts = slices.Delete(r.Attempts, from, to)
			r.Results.Set(due, RunSucceeded)
		}
	}
}

// Inherited returns the ledger of a deleted CronJob whose CronJobHistory c has yet to take over.
func Inherited(c *spec.CronJob) (Ledger, bool) {
	if c.History == nil || c.OwnsHistory(c.History) {
		return Ledger{}, false
	}
	runs, stored, ok := decodeRuns(RunsText(c))
	if !ok || stored.UID == c.UID {
		return Ledger{}, false
	}
	l, err := DecodeLedger(c.History.Ledger, stored.UID)
	l.Runs = runs
	return l, err == nil
}
