// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"k8s.io/client-go/tools/cache"
)

// States holds what a controller remembers about each object between syncs, by UID or key. The zero value is
// empty. The map is safe for concurrent use; each S guards its own fields.
type States[K cmp.Ordered, S any] struct {
	mu    sync.Mutex
	byKey map[K]*S
}

// Get returns the state of key, or nil.
func (s *States[K, S]) Get(key K) *S {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byKey[key]
}

// Ensure returns the state of key. A missing state is built by create, or is the zero S if create is nil.
func (s *States[K, S]) Ensure(key K, create func() *S) (state *S, created bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if state = s.byKey[key]; state != nil {
		return state, false
	}
	if create != nil {
		state = create()
	} else {
		state = new(S)
	}
	if s.byKey == nil {
		s.byKey = map[K]*S{}
	}
	s.byKey[key] = state
	return state, true
}

// EnsureCurrent is Ensure for a controller whose event handlers delete states. object is what the sync read from store.
// If a handler has deleted the state since that read, the overlay went with it, and a sync of object would repeat
// finished work. So a new state requires object to be current; otherwise state is nil and the caller must requeue.
func (s *States[K, S]) EnsureCurrent(key K, create func() *S, store cache.Store, object any) (state *S, created bool) {
	if state, created = s.Ensure(key, create); created {
		if current, _, err := store.Get(object); err != nil || current != object {
			s.Delete(key)
			return nil, false
		}
	}
	return state, created
}

// Delete forgets the state of key.
func (s *States[K, S]) Delete(key K) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byKey, key)
}

// Keys returns all keys, sorted.
func (s *States[K, S]) Keys() []K {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.byKey))
}
