// SPDX-License-Identifier: Apache-2.0

package job

import "time"

// Cadence bounds how often the status of one Job is written.
type Cadence struct {
	// Batch is the shortest interval between writes that only change counters.
	Batch time.Duration
	// Gauge is how long a change to only active, ready or terminating waits for further changes.
	Gauge time.Duration
}

// Wait returns how long to delay a status write. last is the time of the previous write, and since is when the stored
// status became outdated.
func (c Cadence) Wait(u Urgency, now, last, since time.Time) time.Duration {
	switch u {
	case Gauges:
		return max(0, since.Add(c.Gauge).Sub(now), last.Add(c.Batch).Sub(now))
	case Counts:
		return max(0, last.Add(c.Batch).Sub(now))
	default: // Nothing or AtOnce
		return 0
	}
}
