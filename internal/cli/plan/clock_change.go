// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/schedule"
)

// noteClockChanges warns of each clock change in the next year on whose date a step of a pipeline would lose or repeat a run.
func (o *object) noteClockChanges(step *graph.Step, now time.Time) {
	actual := step.Rules.Schedule
	if actual == nil || actual.Every() > 0 {
		return
	}
	once := actual.WithDST(schedule.Once)
	for _, change := range clockChanges(now.In(step.Rules.LocalZone()), now.AddDate(1, 0, 0)) {
		// The two rules agree on every other time, so any difference in this window comes from the change.
		from, until := change.Add(-24*time.Hour), change.Add(24*time.Hour)
		effect := "skips"
		switch runs, wanted := actual.Between(from, until).Count, once.Between(from, until).Count; {
		case runs == wanted:
			continue
		case runs > wanted:
			effect = "repeats"
		}
		o.note("the clock change of %s in %s %s a run of this pipeline step; set the annotation %s: once on every step",
			change.Format(time.DateOnly), change.Location(), effect, spec.AnnotationDST)
	}
}

// clockChanges returns the instants between from and until at which the offset of from's time zone changes.
func clockChanges(from, until time.Time) (changes []time.Time) {
	const day = 24 * time.Hour
	for t := from; t.Before(until); t = t.Add(day) {
		_, before := t.Zone()
		if _, after := t.Add(day).Zone(); after != before {
			change, _ := t.Add(day).ZoneBounds()
			changes = append(changes, change)
		}
	}
	return changes
}
