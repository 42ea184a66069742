// SPDX-License-Identifier: Apache-2.0

package record

import (
	"slices"
	"time"
)

// Results holds the state that the newest attempt has left each run in. It outlives the Jobs, the ledger's entries and its attempts.
//
// Earlier releases read Succeeded and Failed from the ledger, and let a success outrank a failure. So every other state removes a
// time from Succeeded.
type Results struct {
	// Kept is set once the CronJob is part of a pipeline, or was backfilled or repaired. It is never cleared, so pruning waits for the
	// results even before a restarted controller has seen the dependents.
	Kept bool

	Succeeded TimeSet
	Failed    TimeSet // some attempt has failed; each of the other sets outranks this one
	Unknown   TimeSet // the attempt has not been seen to finish
	Blocked   TimeSet // a backfill gave the run up because of an upstream
}

// maxResultStrides limits each set to about 2 KiB, which holds years of a regular schedule.
const maxResultStrides = 256

// At returns the state of a run, or "" if there is none. RunSkipped means Blocked.
func (r *Results) At(due time.Time) RunState {
	switch {
	case r.Succeeded.Has(due):
		return RunSucceeded
	case r.Blocked.Has(due):
		return RunSkipped
	case r.Unknown.Has(due):
		return RunUnknown
	case r.Failed.Has(due):
		return RunFailed
	}
	return ""
}

// Set replaces the state of a run. One that is still running is stored as unknown, in case its end is never seen.
func (r *Results) Set(due time.Time, state RunState) {
	if state == RunRunning {
		state = RunUnknown
	}
	if r.At(due) == state {
		return
	}
	for _, set := range []*TimeSet{&r.Succeeded, &r.Unknown, &r.Blocked} {
		*set = set.without(due).atMost(maxResultStrides)
	}
	set := &r.Unknown
	switch state {
	case RunSucceeded:
		set = &r.Succeeded
	case RunFailed:
		set = &r.Failed
	case RunSkipped:
		set = &r.Blocked
	default: // unknown
	}
	*set = set.withAtMost(due, maxResultStrides)
}

// Fill is Set for a run that has no state yet.
func (r *Results) Fill(due time.Time, state RunState) {
	if r.At(due) == "" {
		r.Set(due, state)
	}
}

// lacks reports whether Set would change the state of a run. A full set takes no time older than its first, and a Job that waited for
// that would stay forever.
func (r *Results) lacks(due time.Time, state RunState) bool {
	next := *r
	next.Set(due, state)
	return next.At(due) != r.At(due)
}

// maxMerged limits the times that are taken from each set of another version. A tenant can write a set of billions.
const maxMerged = MaxTimes

// Merge adds the newest results of another version for the runs that have no state in r.
func (r *Results) Merge(other Results) {
	r.Kept = r.Kept || other.Kept
	if len(r.Succeeded)+len(r.Failed)+len(r.Unknown)+len(r.Blocked) == 0 {
		other.Kept = r.Kept
		*r = other
		return
	}
	fill := func(own, others TimeSet, state RunState) {
		if slices.Equal(own, others) {
			return
		}
		for _, due := range others.Newest(maxMerged) {
			r.Fill(due, state)
		}
	}
	fill(r.Succeeded, other.Succeeded, RunSucceeded)
	fill(r.Blocked, other.Blocked, RunSkipped)
	fill(r.Unknown, other.Unknown, RunUnknown)
	fill(r.Failed, other.Failed, RunFailed)
}
