// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// maxOwnerWait limits how long an expired Job waits for its owner, whose controller may be disabled.
const maxOwnerWait = time.Minute

// TTL deletes finished objects when their ttlSecondsAfterFinished expires. Recorded and OnDeleted are optional.
type TTL[T Object] struct {
	Queue Queue
	Clock clock.PassiveClock
	Log   *slog.Logger

	// Expiry returns when an object expires. ok is false for an object that must be kept.
	Expiry func(object T) (at time.Time, ok bool)
	// Cached returns the cached object for a "namespace/name" key, or nil.
	Cached func(key string) (T, error)
	// Get reads an object from the API server.
	Get func(ctx context.Context, namespace, name string) (T, error)
	// Delete deletes an object, with the options of DeleteIfUnchanged.
	Delete func(ctx context.Context, object T) error
	// Recorded reports whether the status of the object's owner has its result. Until then the object is the only proof
	// that it ran, and a controller that crashed after its deletion would run it again.
	Recorded func(ctx context.Context, object T) (bool, error)
	// OnDeleted is called after a deletion, with the time since the object expired.
	OnDeleted func(object T, late time.Duration)

	kick      sync.Once
	once      sync.Once
	firstSync time.Time
}

// DeleteIfUnchanged returns options for a foreground deletion that conflicts if the object has changed since it
// was read, for example because it was resumed or its TTL was extended.
func DeleteIfUnchanged(object metav1.Object) metav1.DeleteOptions {
	return metav1.DeleteOptions{
		PropagationPolicy: new(metav1.DeletePropagationForeground),
		Preconditions:     &metav1.Preconditions{UID: new(object.GetUID()), ResourceVersion: new(object.GetResourceVersion())},
	}
}

// Enqueue schedules the deletion of an object that expires. Call it for every add and update event.
func (t *TTL[T]) Enqueue(object T) {
	t.kick.Do(func() { t.Queue.Add(KeyOf(object)) }) // so that firstSync is when the controller starts, not the first expiry
	if _, expired := t.checkExpiry(object); expired {
		t.Queue.Add(KeyOf(object))
	}
}

// Loop returns the loop to pass to the Runner.
func (t *TTL[T]) Loop() Loop { return Loop{Queue: t.Queue, Sync: t.Sync, Cleanup: true} }

// Sync deletes the object if both the cache and the API server show it as expired.
func (t *TTL[T]) Sync(ctx context.Context, key string) error {
	t.once.Do(func() { t.firstSync = t.Clock.Now() })
	var none T
	cached, err := t.Cached(key)
	if err != nil || cached == none {
		return err
	}
	if _, expired := t.checkExpiry(cached); !expired {
		return nil
	}
	live, err := t.Get(ctx, cached.GetNamespace(), cached.GetName())
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading expired Job %s: %w", key, err)
	}
	at, expired := t.checkExpiry(live)
	if !expired || t.deferForBackfill(live) {
		return nil
	}
	if deferred, err := t.deferForOwner(ctx, live, at); err != nil || deferred {
		return err
	}
	switch err := t.Delete(ctx, live); {
	case IsGone(err):
		return nil // if it only changed, that update enqueues it again
	case err != nil:
		return fmt.Errorf("deleting expired Job %s: %w", key, err)
	}
	t.Log.Info("Deleted expired Job", "job", key, "uid", live.GetUID())
	if t.OnDeleted != nil {
		t.OnDeleted(live, t.Clock.Since(at))
	}
	return nil
}

// deferForBackfill requeues a backfill Job whose TTL may have passed while no controller ran. If it were deleted before
// the CronJob controller has seen it, its scheduled time would run again or count as failed.
func (t *TTL[T]) deferForBackfill(object T) bool {
	left := spec.MinBackfillTTL - t.Clock.Since(t.firstSync)
	if left <= 0 || object.GetLabels()[spec.BackfillAnnotation] == "" {
		return false
	}
	t.Queue.AddAfter(KeyOf(object), left)
	return true
}

// deferForOwner requeues an expired Job whose owner has not recorded it yet. Time without a controller does not count
// against maxOwnerWait.
//
// Differs: upstream deletes at once, so with a short TTL a CronJob can miss a result or repeat a run.
func (t *TTL[T]) deferForOwner(ctx context.Context, object T, expiry time.Time) (bool, error) {
	waited := min(t.Clock.Since(expiry), t.Clock.Since(t.firstSync))
	if t.Recorded == nil || waited >= maxOwnerWait {
		return false, nil
	}
	switch recorded, err := t.Recorded(ctx, object); {
	case apierrors.IsNotFound(err), apierrors.IsForbidden(err), err == nil && recorded:
		return false, nil
	case err != nil:
		return false, fmt.Errorf("reading the owner of expired Job %s: %w", KeyOf(object), err)
	}
	t.Queue.AddAfter(KeyOf(object), min(max(waited, 50*time.Millisecond), 5*time.Second))
	return true, nil
}

// FromWatchCache reads an object cheaply but possibly stale. That suits TTL.Recorded, which only changes to true.
var FromWatchCache = metav1.GetOptions{ResourceVersion: "0"}

// checkExpiry reports whether an object has expired. One that expires later is enqueued for that time.
func (t *TTL[T]) checkExpiry(object T) (at time.Time, expired bool) {
	at, ok := t.Expiry(object)
	if !ok || object.GetDeletionTimestamp() != nil {
		return at, false
	}
	left := at.Sub(t.Clock.Now())
	if left > 0 {
		t.Queue.AddAfter(KeyOf(object), left)
	}
	return at, left <= 0
}
