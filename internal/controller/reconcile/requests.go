// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"encoding/json"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/workqueue"
)

// PatchOf returns a merge patch of the spec of an object that is as it was.
func PatchOf(o metav1.Object, spec map[string]any) ([]byte, error) {
	return json.Marshal(map[string]any{"metadata": map[string]any{"resourceVersion": o.GetResourceVersion()}, "spec": spec})
}

// MaxRequests bounds how many requests a controller has under way at once.
const MaxRequests = 64

// RetryDelays returns how long a key waits after its first, second, … failure in a row: 100 ms, doubled up to 10 s.
//
// Differs: upstream waits 1 s to 60 s, and up to 1000 s before it deletes an expired Job.
func RetryDelays() workqueue.TypedRateLimiter[string] {
	return workqueue.NewTypedItemExponentialFailureRateLimiter[string](100*time.Millisecond, 10*time.Second)
}

// LongestRefusalWait bounds how long a creation that was refused, by a quota for instance, waits for its next try.
const LongestRefusalWait = 30 * time.Second

// IsGone reports whether a write has failed because the pod it was meant for is no more.
func IsGone(err error) bool { return apierrors.IsNotFound(err) || apierrors.IsConflict(err) }
