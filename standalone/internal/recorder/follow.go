// SPDX-License-Identifier: Apache-2.0

package recorder

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/recorder"
)

// Store is the API server's key-value store. Unlike the API server's watch cache, its history survives a restart.
type Store interface {
	// Revisions returns the range of revisions that can be read.
	Revisions() (oldest, newest int64)
	// Get returns a key's value at a revision (0: now), or nil.
	Get(ctx context.Context, key string, revision int64) ([]byte, error)
	// List visits the keys with a prefix as they were at a revision.
	List(ctx context.Context, prefix string, revision int64, visit func(key string, value []byte) error) error
	// Watch visits every change after a revision in order, until it fails or ctx is canceled. A nil value is a deletion.
	Watch(ctx context.Context, after int64, visit func(key string, value []byte, revision int64) error) error
}

const (
	jobPrefix        = "/registry/jobs/"
	volcanoJobPrefix = "/registry/batch.volcano.sh/jobs/"
	eventPrefix      = "/registry/events/"
	// checkpointInterval is how often the position advances without a finished run. It is well below the store's history.
	checkpointInterval = 20 * time.Second
)

var resources = map[string]func() runtime.Object{
	"/registry/pods/":                     func() runtime.Object { return &corev1.Pod{} },
	jobPrefix:                             func() runtime.Object { return &batchv1.Job{} },
	volcanoJobPrefix:                      func() runtime.Object { return &batch.Job{} },
	"/registry/flow.volcano.sh/jobflows/": func() runtime.Object { return &flow.JobFlow{} },
}

// storeWatch is the key under which the archive keeps the time of the revision.
var storeWatch = archive.Watch{Resource: "store"}

// follower turns the store's history into changes of the archive.
type follower struct {
	store Store
	log   *slog.Logger
	apply func(func(*archive.Tx) error) error
	gap   func(archive.Gap) error

	warnings recorder.Warnings
	cached   map[string]*corev1.Event // by key, the identity of each event in warnings

	revision int64     // everything up to here has been applied
	lastSent time.Time // when revision was last sent to the archive
}

// resume reads the position from the archive.
func (f *follower) resume(ctx context.Context, w *archive.Writer) error {
	position, err := w.Position(ctx, storeWatch)
	if err == nil {
		f.lastSent = position.Time
		f.revision, err = w.Revision(ctx)
	}
	return err
}

func (f *follower) follow(ctx context.Context) error {
	// The position is outside the history on first use, after a long failure of the archive, and after a restore.
	if oldest, newest := f.store.Revisions(); f.revision < oldest || f.revision > newest {
		if err := f.relist(ctx, oldest); err != nil {
			return err
		}
	}
	if err := f.listWarnings(ctx); err != nil {
		return err
	}
	// The API server changes one object per revision, so each change completes its revision.
	return f.store.Watch(ctx, f.revision, func(key string, value []byte, revision int64) (err error) {
		var deletedAt time.Time
		if strings.HasPrefix(key, eventPrefix) {
			f.revision = revision
			if change := f.observeEvent(key, value); change != nil {
				return f.advance(change)
			}
		} else if value == nil && newObject(key) != nil {
			if value, err = f.store.Get(ctx, key, revision-1); err != nil {
				return err
			}
			deletedAt = time.Now()
		}
		f.revision = revision
		obj := f.wanted(key, value, deletedAt)
		if obj == nil && time.Since(f.lastSent) < checkpointInterval {
			return nil
		}
		return f.advance(f.put(obj, deletedAt))
	})
}

// relist records the objects at a revision. The stored position changes last, so a crash in between repeats the listing.
func (f *follower) relist(ctx context.Context, revision int64) error {
	exist := map[types.UID]bool{}
	for prefix := range resources {
		err := f.store.List(ctx, prefix, revision, func(key string, value []byte) error {
			obj := f.wanted(key, value, time.Time{})
			if obj == nil {
				return nil
			}
			exist[obj.(metav1.Object).GetUID()] = true
			return f.apply(f.put(obj, time.Time{}))
		})
		if err != nil {
			return err
		}
	}
	if f.revision != 0 {
		gap := archive.Gap{From: f.lastSent, To: time.Now(), Reason: "the archive was off or failing for longer than etcd keeps its history"}
		if gap.From.IsZero() { // schema version 1 did not store the time
			gap.From = gap.To
		}
		if err := f.gap(gap); err != nil {
			return err
		}
	}
	f.revision = revision
	return f.advance(func(tx *archive.Tx) error { return tx.MarkDeleted("", "", exist) })
}

func (f *follower) put(obj runtime.Object, deletedAt time.Time) func(*archive.Tx) error {
	return func(tx *archive.Tx) error {
		if err := tx.Put(obj, deletedAt); err != nil {
			return err
		}
		return f.warnings.Store(tx, obj)
	}
}

// listWarnings reads the warning events that exist at the position.
func (f *follower) listWarnings(ctx context.Context) error {
	f.cached = map[string]*corev1.Event{}
	f.warnings.Retain("", nil)
	return f.store.List(ctx, eventPrefix, f.revision, func(key string, value []byte) error {
		if change := f.observeEvent(key, value); change != nil {
			return f.apply(change)
		}
		return nil
	})
}

// observeEvent returns the change that stores an event, or nil. A nil value is a deletion.
func (f *follower) observeEvent(key string, value []byte) func(*archive.Tx) error {
	if known := f.cached[key]; value == nil && known != nil {
		delete(f.cached, key)
		return f.warnings.Observe(known, true)
	}
	var e corev1.Event
	if !bytes.Contains(value, []byte(corev1.EventTypeWarning)) || decode(value, &e) != nil { // most events need not be decoded
		return nil
	}
	f.cached[key] = &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Namespace: e.Namespace, UID: e.UID}, InvolvedObject: e.InvolvedObject, Type: e.Type,
	}
	return f.warnings.Observe(&e, false)
}

// advance applies a change together with the position.
func (f *follower) advance(change func(*archive.Tx) error) error {
	revision, now := f.revision, time.Now()
	f.lastSent = now
	return f.apply(func(tx *archive.Tx) error {
		tx.SetRevision(revision)
		tx.SetPosition(storeWatch, archive.Position{Time: now})
		return change(tx)
	})
}

// wanted returns the object in value if it belongs in the archive, and otherwise nil.
func (f *follower) wanted(key string, value []byte, deletedAt time.Time) runtime.Object {
	obj := newObject(key)
	if obj == nil {
		return nil
	}
	if err := decode(value, obj); err != nil {
		f.log.Warn("Run archive skipped an object that it cannot decode", "key", key, "err", err)
		return nil
	}
	if !archive.Wanted(obj, deletedAt) {
		return nil
	}
	return obj
}

func newObject(key string) runtime.Object {
	for prefix, create := range resources {
		if strings.HasPrefix(key, prefix) {
			return create()
		}
	}
	return nil
}

// decode reads the API server's storage formats: JSON for custom resources and protobuf for the others.
func decode(value []byte, into runtime.Object) error {
	if len(value) > 0 && value[0] == '{' {
		return json.Unmarshal(value, into)
	}
	return runtime.DecodeInto(scheme.Codecs.UniversalDeserializer(), value, into)
}
