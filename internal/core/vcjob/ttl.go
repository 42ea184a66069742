// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"time"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
)

// Expiry returns when ttlSecondsAfterFinished deletes j, and whether it does. An Aborted Job is suspended, not finished, so it expires
// only with TTLWhenAbortedKey.
func Expiry(j *batch.Job) (at time.Time, expires bool) {
	state, ttl := &j.Status.State, j.Spec.TTLSecondsAfterFinished
	finished := IsFinal(state.Phase) || state.Phase == batch.Aborted && optedIn(j, TTLWhenAbortedKey)
	if !finished || ttl == nil || state.LastTransitionTime.IsZero() || j.DeletionTimestamp != nil {
		return time.Time{}, false
	}
	return state.LastTransitionTime.Add(time.Duration(*ttl) * time.Second), true
}
