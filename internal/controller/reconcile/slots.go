// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"sync"
	"sync/atomic"
)

// Slots limits a controller's concurrent API requests and divides them between namespaces as FairQueue divides
// workers. It is safe for concurrent use.
type Slots struct {
	mu     sync.Mutex
	shares shares[[]chan struct{}]
}

// NewSlots returns n slots. With one slot, the calls of a namespace run in order, which makes tests repeatable.
func NewSlots(n int) *Slots { return &Slots{shares: newShares[[]chan struct{}](n)} }

// Each calls f(0) to f(n-1) concurrently, each in a slot of namespace, and waits for them. f must not take another
// slot. A panic in f stops further calls and is raised again in the caller.
func (s *Slots) Each(namespace string, n int, f func(i int)) {
	if n == 1 {
		s.acquire(namespace)
		defer s.release(namespace)
		f(0)
		return
	}
	var calls sync.WaitGroup
	var panicked atomic.Pointer[any]
	for i := range n {
		s.acquire(namespace)
		if panicked.Load() != nil {
			s.release(namespace)
			break
		}
		calls.Go(func() {
			defer s.release(namespace)
			defer func() {
				if r := recover(); r != nil {
					panicked.Store(&r)
				}
			}()
			f(i)
		})
	}
	calls.Wait()
	if r := panicked.Load(); r != nil {
		panic(*r)
	}
}

// SlowStartBatch is like Each, but works in batches of 1, 2, 4 and so on, and stops after a batch in which f
// returned false. A request that is bound to fail, such as one over quota, is then sent once instead of n times.
func (s *Slots) SlowStartBatch(namespace string, n int, f func(i int) bool) {
	var stop atomic.Bool
	for first, size := 0, 1; first < n && !stop.Load(); first, size = first+size, 2*size {
		s.Each(namespace, min(size, n-first), func(i int) {
			if !f(first + i) {
				stop.Store(true)
			}
		})
	}
}

// acquire takes no context: canceling a controller fails its requests, which frees their slots.
func (s *Slots) acquire(namespace string) {
	granted := make(chan struct{})
	s.mu.Lock()
	waiters := s.shares.add(namespace)
	*waiters = append(*waiters, granted)
	s.grantLocked()
	s.mu.Unlock()
	<-granted
}

func (s *Slots) release(namespace string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shares.finish(namespace)
	s.grantLocked()
}

func (s *Slots) grantLocked() {
	for waiters := s.shares.start(); waiters != nil; waiters = s.shares.start() {
		close((*waiters)[0])
		*waiters = (*waiters)[1:]
	}
}
