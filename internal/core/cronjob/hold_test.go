// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"testing"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

func TestHoldOnTheJobOfAnUnknownBackfillEndsWithoutAnEvent(t *testing.T) {
	due := time.Date(2026, 3, 1, 6, 0, 0, 0, time.UTC)
	job := spec.Child{Name: spec.BackfillJobName("c", 2, due), Due: due, Created: due.Add(time.Hour), Held: true}
	o := Observed{CronJob: &spec.CronJob{Name: "c"}, Rules: &spec.Rules{Role: spec.Shared}, Children: []spec.Child{job}, Now: job.Created}
	h := ReviewHolds(o, HoldMemory{})
	if len(h.Release) > 0 || h.Wake.IsZero() {
		t.Fatalf("got %+v, want a hold with an end", h)
	}
	o.Now = h.Wake
	if h = ReviewHolds(o, h.Memory); len(h.Release) != 1 || !h.Wake.IsZero() {
		t.Errorf("at the end of the hold: got %+v, want a release", h)
	}
}
