// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"sync"
	"time"
)

// Rush tells whether a controller has its hands full, and keeps what may wait until it has not: a write that only informs takes the API
// server as long as one that starts something. The zero rush is calm. It is safe for concurrent use.
type Rush struct {
	mu    sync.Mutex
	busy  int      // syncs under way
	order []string // keys that wait, the first to come first; some may have been forgotten
	held  map[string]bool
}

const (
	// CalmSyncs is how many syncs under way leave room for what may wait.
	CalmSyncs = 2
	// LongestRush is how long something may wait at most.
	LongestRush = 10 * time.Second
)

// Enter notes that a sync begins.
func (r *Rush) Enter() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.busy++
}

// Leave notes that a sync has ended. If there is time for it, it returns a key that has waited: one at a time, so that those who wait
// are no rush themselves.
func (r *Rush) Leave() (key string, any bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.busy--
	for r.busy < CalmSyncs && len(r.order) > 0 {
		key := r.order[0]
		r.order = r.order[1:]
		if r.held[key] {
			delete(r.held, key)
			return key, true
		}
	}
	return "", false
}

// Hold reports whether there is a rush. If so, a later leave returns key.
func (r *Rush) Hold(key string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.busy <= CalmSyncs {
		return false
	}
	for len(r.order) > 0 && !r.held[r.order[0]] { // a rush may last for days
		r.order = r.order[1:]
	}
	if !r.held[key] {
		if r.held == nil {
			r.held = map[string]bool{}
		}
		r.held[key] = true
		r.order = append(r.order, key)
	}
	return true
}

// During notes a sync: it begins now, and ends when the returned function is called, which has a key that has waited looked at again.
func (r *Rush) During(queue KeyQueue) (end func()) {
	r.Enter()
	return func() {
		if held, any := r.Leave(); any {
			queue.Add(held)
		}
	}
}

// Wait returns how long what has waited since then is to wait at most, if there is a rush: a later leave returns key before that, if it
// can. 0: it is time.
func (r *Rush) Wait(key string, since, now time.Time) time.Duration {
	if left := since.Add(LongestRush).Sub(now); left > 0 && r.Hold(key) {
		return left
	}
	return 0
}

// Forget has key not returned any more.
func (r *Rush) Forget(key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.held, key)
}
