// SPDX-License-Identifier: Apache-2.0

package job

import (
	"errors"
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/core/run"
)

// ErrNoFinishTime means that a Job's terminal condition has no lastTransitionTime.
var ErrNoFinishTime = errors.New("the terminal condition has no transition time")

// Expiry returns when a Job's TTL expires. limited is false if the Job is unfinished, has no TTL or is being deleted.
// The only error is ErrNoFinishTime.
//
// Source: Kubernetes v1.37 TTL-after-finished controller.
func Expiry(j *batchv1.Job) (at time.Time, limited bool, err error) {
	final := Finished(j)
	if final == nil || j.Spec.TTLSecondsAfterFinished == nil || j.DeletionTimestamp != nil {
		return time.Time{}, false, nil
	}
	if final.LastTransitionTime.IsZero() {
		return time.Time{}, false, fmt.Errorf("reading when Job %s/%s finished: %w", j.Namespace, j.Name, ErrNoFinishTime)
	}
	return final.LastTransitionTime.Add(seconds(int64(*j.Spec.TTLSecondsAfterFinished))), true, nil
}

// ManagedElsewhere reports whether another controller manages j. Drover manages Jobs that name MarkedManager and,
// unless onlyMarked is set, those of the built-in controller.
func ManagedElsewhere(j *batchv1.Job, onlyMarked bool) bool {
	if j.Spec.ManagedBy == nil {
		return onlyMarked
	}
	return *j.Spec.ManagedBy != MarkedManager && (onlyMarked || *j.Spec.ManagedBy != BuiltInManager)
}

// IsOrphan reports whether p has a tracking finalizer although no Job will count it. owner is p's controlling Job, or
// nil. elsewhere means that another controller is responsible for p.
func IsOrphan(p *corev1.Pod, owner *batchv1.Job, elsewhere bool) bool {
	if !IsTracked(p) {
		return false
	}
	if controller := run.OwnerOf(p); controller.Exists() && controller.Kind != run.KindJob {
		return false
	}
	return !elsewhere && (owner == nil || Finished(owner) != nil)
}
