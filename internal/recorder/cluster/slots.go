// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"container/list"
	"context"
	"sync"

	corev1 "k8s.io/api/core/v1"
)

const (
	// shareOfFree is how many times the free slots one namespace may hold. A single namespace can use 80% of all slots.
	shareOfFree = 4
	// One in this many slots is kept for urgent claims.
	urgentShare = 4
)

// slots limits concurrent requests fairly between namespaces. A followed log can hold its slot for days, so taking turns is not enough:
// a namespace's limit shrinks with the free slots, which leaves some for the next namespace. It is safe for concurrent use.
type slots struct {
	reserved int

	mu      sync.Mutex
	free    int
	held    map[string]int
	waiting map[claim]*list.List // of chan struct{}, oldest first
}

// claim is a request for a slot. It is urgent if the log will be gone when its container exits.
type claim struct {
	namespace string
	urgent    bool
}

func newSlots(n int) *slots {
	return &slots{reserved: n / urgentShare, free: n, held: map[string]int{}, waiting: map[claim]*list.List{}}
}

func (s *slots) admitsLocked(c claim) bool {
	if c.urgent {
		return s.held[c.namespace] < shareOfFree*s.free
	}
	return s.held[c.namespace] < shareOfFree*(s.free-s.reserved)
}

func (s *slots) takeLocked(namespace string) {
	s.free--
	s.held[namespace]++
}

// acquire waits for a slot. It returns false if ctx is canceled or interrupt is closed first.
func (s *slots) acquire(ctx context.Context, c claim, interrupt <-chan struct{}) bool {
	s.mu.Lock()
	if s.admitsLocked(c) {
		s.takeLocked(c.namespace)
		s.mu.Unlock()
		return true
	}
	if s.waiting[c] == nil {
		s.waiting[c] = list.New()
	}
	granted := make(chan struct{})
	place := s.waiting[c].PushBack(granted)
	s.mu.Unlock()
	select {
	case <-granted:
	case <-ctx.Done():
	case <-interrupt:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-granted:
		return true
	default:
		s.dequeueLocked(c, place)
		return false
	}
}

// release serves urgent claims first, and among equals the namespace that holds the fewest slots.
func (s *slots) release(namespace string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free++
	if s.held[namespace]--; s.held[namespace] == 0 {
		delete(s.held, namespace)
	}
	for {
		var next *claim
		for c := range s.waiting {
			if s.admitsLocked(c) && (next == nil || s.precedesLocked(c, *next)) {
				next = &c
			}
		}
		if next == nil {
			return
		}
		s.takeLocked(next.namespace)
		close(s.dequeueLocked(*next, s.waiting[*next].Front()))
	}
}

func (s *slots) precedesLocked(a, b claim) bool {
	if a.urgent != b.urgent {
		return a.urgent
	}
	return s.held[a.namespace] < s.held[b.namespace]
}

func (s *slots) dequeueLocked(c claim, place *list.Element) chan struct{} {
	queue := s.waiting[c]
	if queue.Len() == 1 {
		delete(s.waiting, c)
	}
	return queue.Remove(place).(chan struct{})
}

// streams limits the logs that are followed, in all and on each node. The kubelet takes an inotify instance for each, of which Linux
// allows 128 by default, for everything that runs as root on the node. It is safe for concurrent use.
type streams struct {
	all     *slots
	perNode int

	mu    sync.Mutex
	nodes map[string]*nodeSlots
}

type nodeSlots struct {
	*slots
	users int // that hold or await a slot
}

func newStreams(all, perNode int) *streams {
	return &streams{all: newSlots(all), perNode: perNode, nodes: map[string]*nodeSlots{}}
}

// tryAcquire is acquire without waiting.
func (s *streams) tryAcquire(ctx context.Context, pod *corev1.Pod, urgent bool) (release func()) {
	now := make(chan struct{})
	close(now)
	return s.acquire(ctx, pod, urgent, now)
}

// acquire waits for a stream. It returns nil if ctx is canceled or interrupt is closed first.
func (s *streams) acquire(ctx context.Context, pod *corev1.Pod, urgent bool, interrupt <-chan struct{}) (release func()) {
	name, c := pod.Spec.NodeName, claim{pod.Namespace, urgent}
	node := s.join(name)
	if !node.acquire(ctx, c, interrupt) {
		s.leave(name)
		return nil
	}
	releaseNode := func() {
		node.release(c.namespace)
		s.leave(name)
	}
	if !s.all.acquire(ctx, c, interrupt) {
		releaseNode()
		return nil
	}
	return func() {
		s.all.release(c.namespace)
		releaseNode()
	}
}

func (s *streams) join(node string) *slots {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.nodes[node] == nil {
		s.nodes[node] = &nodeSlots{slots: newSlots(s.perNode)}
	}
	s.nodes[node].users++
	return s.nodes[node].slots
}

func (s *streams) leave(node string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.nodes[node].users--; s.nodes[node].users == 0 {
		delete(s.nodes, node)
	}
}
