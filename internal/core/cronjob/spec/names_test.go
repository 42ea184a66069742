// SPDX-License-Identifier: Apache-2.0

package spec

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestParseJobName(t *testing.T) {
	due := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for length := 1; length <= maxName; length++ {
		cron := strings.Repeat("x", length)
		for job, want := range map[string]string{
			JobName(cron, due):             "2026-03-01T12:00:00Z false",
			BackfillJobName(cron, 40, due): "2026-03-01T12:00:00Z true",
			TriggerName(cron, due):         "0001-01-01T00:00:00Z false",
			cron + "-again":                "0001-01-01T00:00:00Z false",
		} {
			if got, backfill := ParseJobName(cron, job); fmt.Sprint(FormatTime(got), " ", backfill) != want || len(job) > 63 {
				t.Errorf("%s: got %v and %t, want %s and at most 63 characters", job, got, backfill, want)
			}
		}
	}
}
