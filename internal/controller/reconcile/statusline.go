// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"context"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

const (
	// statusPlaces is how many syncs of a loop may wait for the limiter with a status. It grows with the request limit, and is twice
	// that, so that the next write is always ready.
	statusPlaces = 32
	// maxPostponed bounds the keys that wait for a place. Further syncs wait for the limiter, and finally keep their workers.
	maxPostponed = 2048
)

// StatusGate decides when the syncs of a loop write their statuses. It is an interface for simulations.
type StatusGate interface {
	// Enter reports whether key may write now. If not, the gate enqueues it when it may.
	Enter(key string) bool
	// Leave gives up the place of key, if it has one.
	Leave(key string)
	// IsFull reports whether any key waits for a place.
	IsFull() bool
}

type (
	statusKey  struct{}
	statusTurn struct {
		gate StatusGate
		key  string
	}
)

// WithStatusGate returns the context for a sync of key.
func WithStatusGate(ctx context.Context, gate StatusGate, key string) context.Context {
	return context.WithValue(ctx, statusKey{}, statusTurn{gate, key})
}

// BeginStatus reports whether the sync may write its status now, and if so returns the function to call after the write. Otherwise the
// sync must return without an error. Its key is synced again in its turn.
//
// In a burst, thousands of statuses wait for the starts. A sync that waits for the limiter holds about 50 KB, and then writes a status
// that may be outdated. A postponed one holds only its key. A write whose context has a class is never postponed.
func BeginStatus(ctx context.Context) (end func(), ok bool) {
	turn, gated := ctx.Value(statusKey{}).(statusTurn)
	if !gated || limiter.HasClass(ctx) {
		return func() {}, true
	}
	return func() { turn.gate.Leave(turn.key) }, turn.gate.Enter(turn.key)
}

// IsBusy reports whether statuses of the sync's loop are postponed.
func IsBusy(ctx context.Context) bool {
	turn, gated := ctx.Value(statusKey{}).(statusTurn)
	return gated && turn.gate.IsFull()
}

// statusLine is a StatusGate that serves the keys of a namespace in order. Every namespace may have one place, whatever the others hold,
// and passes a place on within itself. A postponed key therefore always waits for a place that exists.
type statusLine struct {
	queue  Queue
	growth func() float64

	mu        sync.Mutex
	placed    sets.Set[string] // keys that write, or are enqueued in order to
	postponed sets.Set[string]
	lines     map[string]*namespaceLine // of the namespaces with places
}

type namespaceLine struct {
	places  int
	waiting []string
}

func newStatusLine(queue Queue, growth func() float64) *statusLine {
	return &statusLine{
		queue: queue, growth: growth, placed: sets.New[string](), postponed: sets.New[string](), lines: map[string]*namespaceLine{},
	}
}

func (s *statusLine) capacity() int { return int(statusPlaces * s.growth()) }

// Enter implements StatusGate.
func (s *statusLine) Enter(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	line := s.lines[namespaceOf(key)]
	switch {
	case s.placed.Has(key):
		return true
	case s.postponed.Has(key):
		return false
	case line == nil:
		line = &namespaceLine{}
		s.lines[namespaceOf(key)] = line
	case len(line.waiting) == 0 && s.hasRoom(line):
	case len(s.postponed) >= maxPostponed:
		return true
	default:
		s.postponed.Insert(key)
		line.waiting = append(line.waiting, key)
		return false
	}
	s.placed.Insert(key)
	line.places++
	return true
}

// hasRoom reports whether a namespace may take another place: there is a free one, or it has less than an equal share.
func (s *statusLine) hasRoom(line *namespaceLine) bool {
	return len(s.placed) < s.capacity() || line.places < max(1, s.capacity()/len(s.lines))
}

func (s *statusLine) isPlaced(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.placed.Has(key)
}

// Leave implements StatusGate.
func (s *statusLine) Leave(key string) {
	for _, next := range s.passOn(key) {
		s.queue.AddWithPriority(next, resumed, 0)
	}
}

func (s *statusLine) passOn(key string) (placed []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.placed.Has(key) {
		return nil
	}
	line := s.lines[namespaceOf(key)]
	s.placed.Delete(key)
	for line.places--; len(line.waiting) > 0 && s.hasRoom(line); line.places++ {
		next := line.waiting[0]
		line.waiting = line.waiting[1:]
		s.postponed.Delete(next)
		s.placed.Insert(next)
		placed = append(placed, next)
	}
	if line.places == 0 {
		delete(s.lines, namespaceOf(key))
	}
	return placed
}

// IsFull implements StatusGate.
func (s *statusLine) IsFull() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.postponed) > 0
}
