// SPDX-License-Identifier: Apache-2.0

package recorder

import (
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/archive"
)

// maxEventsPerObject limits the cached events about one object. A controller that retries can emit a new one each time.
const maxEventsPerObject = 20

// Warnings holds the cluster's warning events about runs and pods until they expire, so that they can be stored when a run ends. Often only
// an event has the cause, such as a quota or a missing ServiceAccount. The zero value is ready, and safe for concurrent use.
//
// An event can arrive before or after its run, and so can a pod. So the change for each of the three stores whatever is known by then.
type Warnings struct {
	mu     sync.Mutex
	events map[subject]map[types.UID]archive.Warning // by the event's UID
}

// subject includes the event's namespace, because an event can name any UID.
type subject struct {
	namespace string
	uid       types.UID
}

// Observe records an event or its deletion, and returns the change that stores it, or nil.
func (w *Warnings) Observe(e *corev1.Event, deleted bool) func(*archive.Tx) error {
	if kind := e.InvolvedObject.Kind; e.Type != corev1.EventTypeWarning || kind != "Pod" && kind != "Job" && kind != "JobFlow" {
		return nil
	}
	s := subject{e.Namespace, e.InvolvedObject.UID}
	w.mu.Lock()
	defer w.mu.Unlock()
	if deleted {
		if delete(w.events[s], e.UID); len(w.events[s]) == 0 {
			delete(w.events, s)
		}
		return nil
	}
	if !isUID(s.uid) {
		return nil
	}
	if w.events == nil {
		w.events = map[subject]map[types.UID]archive.Warning{}
	}
	if w.events[s] == nil {
		w.events[s] = map[types.UID]archive.Warning{}
	}
	events := w.events[s]
	if events[e.UID] = archive.WarningOf(e); len(events) > maxEventsPerObject {
		byAge := func(a, b types.UID) int { return events[a].Last.Compare(events[b].Last) }
		delete(events, slices.MinFunc(slices.Collect(maps.Keys(events)), byAge))
	}
	return w.store(s)
}

// isUID excludes texts that a database would reject. The API server does not validate the UID in an event.
func isUID(uid types.UID) bool {
	return uid != "" && len(uid) <= 128 && !slices.ContainsFunc([]byte(uid), func(c byte) bool { return c <= ' ' || c > '~' })
}

// Retain catches up with missed deletions after a listing of a namespace, or of all for "".
func (w *Warnings) Retain(namespace string, exist map[types.UID]bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for s, events := range w.events {
		if namespace == "" || s.namespace == namespace {
			maps.DeleteFunc(events, func(uid types.UID, _ archive.Warning) bool { return !exist[uid] })
		}
		if len(events) == 0 {
			delete(w.events, s)
		}
	}
}

// Store adds the warnings about a run or pod that has just been put.
func (w *Warnings) Store(tx *archive.Tx, obj runtime.Object) error {
	o, ok := obj.(metav1.Object)
	if !ok {
		return nil
	}
	s := subject{o.GetNamespace(), o.GetUID()}
	if _, isPod := obj.(*corev1.Pod); isPod && len(w.about(s)) == 0 {
		return nil
	}
	return w.store(s)(tx)
}

func (w *Warnings) store(s subject) func(*archive.Tx) error {
	return func(tx *archive.Tx) error {
		return tx.PutWarnings(s.namespace, s.uid, func(uid types.UID) []archive.Warning { return w.about(subject{s.namespace, uid}) })
	}
}

func (w *Warnings) about(s subject) []archive.Warning {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Values(w.events[s]))
}
