// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"maps"
	"slices"
	"strings"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
)

// Object is a pointer to an API object.
type Object interface {
	comparable
	metav1.Object
}

// Overlay holds a controller's own writes to objects of one type until the informer cache shows them, so that a sync neither acts on
// older state nor repeats a write. It has two kinds of entries:
//
//   - the object that a create, update or read has returned, which Newest and Merge put in place of an older cached one;
//   - a Mark for a write that returns no object, such as a deletion.
//
// Entries are dropped as the cache catches up, so an idle Overlay holds no memory. The zero value is empty. It is safe for concurrent
// use.
type Overlay[T Object] struct {
	mu      sync.Mutex
	objects map[cache.ObjectName]T // by name, so that a new object replaces its deleted predecessor
	marks   map[markKey]string
	written string // resource version of the last write; outlives its object, because handlers lag behind the cache
}

// Mark names a write. Controllers define those that they need.
type Mark string

// The marks that several controllers use.
const (
	// Created means that the add event of a created object is outstanding, and needs no sync.
	Created Mark = "created"
	// Deleted means that an object was deleted; see Undeleted.
	Deleted Mark = "deleted"
)

type markKey struct {
	uid  types.UID
	mark Mark
}

// RecordWrite stores the result of the controller's own write. The object must not be modified afterwards.
func (o *Overlay[T]) RecordWrite(object T) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.putLocked(object)
	o.written = object.GetResourceVersion()
}

// RecordRead stores an object that was read from the API server, for example after a conflict.
func (o *Overlay[T]) RecordRead(object T) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.putLocked(object)
}

// Newest returns the newer of cached and the recorded object of that name, and drops the latter once the cache has caught up.
//
// An Overlay for a single object can be asked with nil. It returns the recorded object, if any: call Reset when that is deleted.
func (o *Overlay[T]) Newest(cached T) T {
	o.mu.Lock()
	defer o.mu.Unlock()
	var newest T
	if cached != newest {
		return o.newestLocked(cached)
	}
	for _, recorded := range o.objects {
		newest = recorded
	}
	return newest
}

// Release drops the recorded object if the cache, which holds cached, has caught up with it. A caller that releases concurrently with
// its syncs must read the overlay before the cache in those.
func (o *Overlay[T]) Release(cached T) { o.Newest(cached) }

// Merge returns the newest version of each of cached, followed by the recorded objects that the cache lacks, by name. It reuses cached,
// which must have every cached object that the Overlay is for.
//
// seen is the resource version that the cache had reached before it was read; see informers.SeenVersion. A recorded object that is
// absent although the cache has passed it was deleted before the watch delivered it. Merge drops it, and returns it in lost. With a
// version that was read afterwards, an object that arrived in between would look lost.
func (o *Overlay[T]) Merge(cached []T, seen string) (current, lost []T) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.objects) == 0 {
		return cached, nil
	}
	absent := maps.Clone(o.objects)
	for i, object := range cached {
		name := cache.MetaObjectToName(object)
		recorded, found := absent[name]
		delete(absent, name)
		cached[i] = o.newestLocked(object)
		if found && recorded.GetUID() != cached[i].GetUID() { // a later object has taken its name
			lost = append(lost, recorded)
		}
	}
	current = cached
	for _, recorded := range slices.SortedFunc(maps.Values(absent), compareNames) {
		order, err := resourceversion.CompareResourceVersion(seen, recorded.GetResourceVersion())
		if err == nil && order >= 0 {
			o.dropLocked(recorded)
			lost = append(lost, recorded)
		} else {
			current = append(current, recorded)
		}
	}
	return current, lost
}

// Recorded returns the objects that the cache lacked when it was last compared, by name.
func (o *Overlay[T]) Recorded() []T {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.SortedFunc(maps.Values(o.objects), compareNames)
}

// IsOwnWrite reports whether object is the result of the last recorded write, so that its watch event needs no sync.
func (o *Overlay[T]) IsOwnWrite(object T) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	recorded, found := o.objects[cache.MetaObjectToName(object)]
	if found && recorded.GetResourceVersion() == object.GetResourceVersion() {
		// Share the cache's copy. Dropping ours would be wrong: a running sync may have read the cache before this event.
		o.putLocked(object)
	}
	return o.written != "" && o.written == object.GetResourceVersion()
}

// Reset drops the recorded objects. The marks stay.
func (o *Overlay[T]) Reset() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.objects, o.written = nil, ""
}

// Mark records a write to an object, with a value for the caller. It lasts until Unmark, KeepMarks or Undeleted drops it.
func (o *Overlay[T]) Mark(uid types.UID, mark Mark, value string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.marks == nil {
		o.marks = map[markKey]string{}
	}
	o.marks[markKey{uid, mark}] = value
}

// Value returns the value of a mark, and whether the object has that mark.
func (o *Overlay[T]) Value(uid types.UID, mark Mark) (value string, marked bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	value, marked = o.marks[markKey{uid, mark}]
	return value, marked
}

// Has reports whether an object has a mark.
func (o *Overlay[T]) Has(uid types.UID, mark Mark) bool {
	_, marked := o.Value(uid, mark)
	return marked
}

// Unmark drops a mark whose write the cache now shows, and reports whether the object had it.
func (o *Overlay[T]) Unmark(uid types.UID, mark Mark) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, marked := o.marks[markKey{uid, mark}]
	o.unmarkLocked(markKey{uid, mark})
	return marked
}

// KeepMarks drops the given marks from all objects but these.
func (o *Overlay[T]) KeepMarks(objects []T, marks ...Mark) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.marks) == 0 {
		return
	}
	kept := make(sets.Set[types.UID], len(objects))
	for _, object := range objects {
		kept.Insert(object.GetUID())
	}
	for key := range o.marks {
		if !kept.Has(key.uid) && slices.Contains(marks, key.mark) {
			o.unmarkLocked(key)
		}
	}
}

// Undeleted returns objects, which it reuses, without those that are marked as Deleted. It drops that mark from all others, so objects
// must have every object that the cache or the Overlay still holds.
func (o *Overlay[T]) Undeleted(objects []T) []T {
	o.KeepMarks(objects, Deleted)
	return slices.DeleteFunc(objects, func(object T) bool { return o.Has(object.GetUID(), Deleted) })
}

// Len returns the number of recorded objects and marks.
func (o *Overlay[T]) Len() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.objects) + len(o.marks)
}

func (o *Overlay[T]) newestLocked(cached T) T {
	recorded, found := o.objects[cache.MetaObjectToName(cached)]
	if found && !IsAsNew(cached, recorded) {
		return recorded
	}
	o.dropLocked(cached)
	return cached
}

func (o *Overlay[T]) putLocked(object T) {
	if o.objects == nil {
		o.objects = map[cache.ObjectName]T{}
	}
	o.objects[cache.MetaObjectToName(object)] = object
}

func (o *Overlay[T]) dropLocked(object T) {
	delete(o.objects, cache.MetaObjectToName(object))
	if len(o.objects) == 0 {
		o.objects = nil // an empty map keeps its buckets
	}
}

func (o *Overlay[T]) unmarkLocked(key markKey) {
	delete(o.marks, key)
	if len(o.marks) == 0 {
		o.marks = nil
	}
}

func compareNames[T Object](a, b T) int { return strings.Compare(a.GetName(), b.GetName()) }
