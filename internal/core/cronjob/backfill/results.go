// SPDX-License-Identifier: Apache-2.0

package backfill

import (
	"cmp"
	"slices"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// Results returns the results in the statuses of c's backfills. Earlier releases stored them only there, unless c was part of a
// pipeline.
func Results(c *spec.CronJob) (r record.Results) {
	objects := slices.Clone(c.Backfills) // by ID, so that the newest attempt is set last
	slices.SortFunc(objects, func(a, b *v1alpha1.Backfill) int { return cmp.Compare(a.Status.ID, b.Status.ID) })
	for _, object := range objects {
		if !c.HasAccepted(object) || object.Status.Phase == v1alpha1.BackfillInvalid {
			continue
		}
		if b, err := StateOf(object); err == nil {
			b.addResults(&r)
		}
	}
	if b, _ := FromAnnotation(c); b.ID > 0 && !WasImported(c, &b) {
		b.addResults(&r)
	}
	return r
}

func (b *State) addResults(r *record.Results) {
	for _, due := range b.Launched.Newest(MaxRuns) {
		if !b.Active.Contains(due) && !b.Failed.Contains(due) {
			r.Set(due, record.RunSucceeded)
		}
	}
	for _, due := range b.Failed {
		switch {
		case b.Unknown.Has(due):
			r.Set(due, record.RunUnknown)
		case b.Blocked.Has(due):
			r.Set(due, record.RunSkipped)
		default:
			r.Set(due, record.RunFailed)
		}
	}
}
