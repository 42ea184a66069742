// SPDX-License-Identifier: Apache-2.0

package view

import (
	"testing"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// The keys are what version 0.1.0 printed in "why" of drover history -o json.
func TestReleasedCausesAreUnchanged(t *testing.T) {
	for want, tick := range map[string]record.Tick{
		"":                                 {Outcome: record.Started, Result: spec.Complete},
		"caught up late":                   {Outcome: record.Started, Result: spec.Complete, Late: time.Hour},
		"made room for the next run":       {Outcome: record.Started, Result: spec.Replaced},
		"the Job was deleted while it ran": {Outcome: record.Started, Result: spec.Gone},
		"the Job ended as Failed":          {Outcome: record.Started, Result: spec.Failed, Late: time.Hour},
		"waits for its turn":               {Outcome: record.Waiting},
		"a was still active":               {Outcome: record.SkippedActive, Detail: "a"},
		"the CronJob was suspended":        {Outcome: record.SkippedSuspended},
		"the schedule was edited or resumed before the start":     {Outcome: record.SkippedEdited},
		"Jobs are named by the minute, and this minute has one":   {Outcome: record.SkippedMinute},
		"more due times waited than may":                          {Outcome: record.SkippedLimit},
		"lastScheduleTime was already past it":                    {Outcome: record.SkippedElsewhere},
		"no controller was there to see it":                       {Outcome: record.MissedAway},
		"startingDeadlineSeconds was over":                        {Outcome: record.MissedDeadline},
		"startingDeadlineSeconds was over: quota":                 {Outcome: record.MissedDeadline, Detail: "quota"},
		"its controller has not said why yet; its events may":     {Outcome: record.NotStarted},
		"the next due time came before this one could be started": {Outcome: record.MissedLate},
		"quota": {Outcome: record.FailedStart, Detail: "quota"},
	} {
		if got := ReleasedWhy(tick); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
