// SPDX-License-Identifier: Apache-2.0

package main

import (
	"math"
	"testing"
	"time"
)

func TestDelayAfterLease(t *testing.T) {
	failovers := []failover{{time.Unix(100, 0), time.Unix(115, 0)}, {time.Unix(200, 0), time.Unix(216, 0)}}
	for name, tc := range map[string]struct {
		due        int64
		late, want float64
	}{
		"a run before the first kill does not count":                 {50, 9, 0},
		"an overdue run counts from the lease":                       {105, 13, 3},
		"a run that is due in the first pass counts from that time":  {117, 8, 8},
		"a run that the killed leader left counts from the next one": {199, 19, 2},
		"a Job that was being created at the kill does not count":    {200, 0.5, 0},
		"a missed run has no bound":                                  {105, math.Inf(1), math.Inf(1)},
	} {
		if got := delayAfterLease(failovers, time.Unix(tc.due, 0), tc.late); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}
