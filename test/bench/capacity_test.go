// SPDX-License-Identifier: Apache-2.0

package main

import "testing"

func TestSearchEnclosesTheCapacity(t *testing.T) {
	for name, tc := range map[string]struct {
		rate      func(capacity int) float64
		maxTrials int
	}{
		"an exact rate":       {func(capacity int) float64 { return float64(capacity) }, 4},
		"a rate of zero":      {func(int) float64 { return 0 }, 12},
		"an exaggerated rate": {func(capacity int) float64 { return 3 * float64(capacity) }, 12},
	} {
		t.Run(name, func(t *testing.T) {
			for capacity := 500; capacity <= 2000; capacity++ {
				s := capacitySearch{step: 1.1}
				for n, trials := 1000, 1; n > 0; trials++ {
					if trials > tc.maxTrials {
						t.Fatalf("capacity %d: %+v after %d trials", capacity, s, tc.maxTrials)
					}
					n = s.next(trial{cronJobs: n, passed: n <= capacity, perMinute: tc.rate(capacity)})
				}
				if s.passed > capacity || s.failed <= capacity || float64(s.failed) > 1.1*float64(s.passed) {
					t.Fatalf("capacity %d: ended with %+v", capacity, s)
				}
			}
		})
	}
}

func TestSearchEndsIfOneCronJobFails(t *testing.T) {
	s := capacitySearch{step: 1.1}
	if n := s.next(trial{cronJobs: 1}); n != 0 {
		t.Errorf("the next trial has %d CronJobs", n)
	}
}
