// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"sync"
	"time"
)

// inFlight holds the start times (*time.Time) of running syncs. Like the workqueue metrics, it is process-wide.
var inFlight sync.Map

// LongestRunningSync returns the age of the oldest running sync of any Runner, or 0 if there is none.
func LongestRunningSync() time.Duration {
	var longest time.Duration
	for start := range inFlight.Range {
		longest = max(longest, time.Since(*start.(*time.Time)))
	}
	return longest
}

func trackSync() (done func()) {
	start := new(time.Now())
	inFlight.Store(start, nil)
	return func() { inFlight.Delete(start) }
}
