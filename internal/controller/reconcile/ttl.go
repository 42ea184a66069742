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

	"github.com/drover-dev/drover/internal/core/cronjob"
)

// TTL deletes finished objects when their ttlSecondsAfterFinished expires. Only OnDeleted is optional.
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
	// OnDeleted is called after a deletion, with the time since the object expired.
	OnDeleted func(object T, late time.Duration)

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
	if _, expired := t.checkExpiry(object); expired {
		t.Queue.Add(KeyOf(object))
	}
}

// Loop returns the loop to pass to the Runner.
func (t *TTL[T]) Loop() Loop { return Loop{Queue: t.Queue, Sync: t.Sync} }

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
	left := cronjob.MinBackfillTTL - t.Clock.Since(t.firstSync)
	if left <= 0 || object.GetLabels()[cronjob.BackfillAnnotation] == "" {
		return false
	}
	t.Queue.AddAfter(KeyOf(object), left)
	return true
}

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
