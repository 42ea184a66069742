// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"testing"
	"time"
)

// The keys are what version 0.1.0 printed in "why" of drover history -o json.
func TestReleasedCausesAreUnchanged(t *testing.T) {
	for want, tick := range map[string]Tick{
		"":                                 {Outcome: Started, Result: Complete},
		"caught up late":                   {Outcome: Started, Result: Complete, Late: time.Hour},
		"made room for the next run":       {Outcome: Started, Result: Replaced},
		"the Job was deleted while it ran": {Outcome: Started, Result: Gone},
		"the Job ended as Failed":          {Outcome: Started, Result: Failed, Late: time.Hour},
		"waits for its turn":               {Outcome: Waiting},
		"a was still active":               {Outcome: SkippedActive, Detail: "a"},
		"the CronJob was suspended":        {Outcome: SkippedSuspended},
		"the schedule was edited or resumed before the start":     {Outcome: SkippedEdited},
		"Jobs are named by the minute, and this minute has one":   {Outcome: SkippedMinute},
		"more due times waited than may":                          {Outcome: SkippedLimit},
		"lastScheduleTime was already past it":                    {Outcome: SkippedElsewhere},
		"no controller was there to see it":                       {Outcome: MissedAway},
		"startingDeadlineSeconds was over":                        {Outcome: MissedDeadline},
		"startingDeadlineSeconds was over: quota":                 {Outcome: MissedDeadline, Detail: "quota"},
		"its controller has not said why yet; its events may":     {Outcome: causeUnknown},
		"the next due time came before this one could be started": {Outcome: MissedLate},
		"quota": {Outcome: FailedStart, Detail: "quota"},
	} {
		if got := tick.ReleasedWhy(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
