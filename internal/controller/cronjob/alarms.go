// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"container/heap"
	"sync"
	"time"

	"github.com/drover-dev/drover/internal/controller/reconcile"
)

// alarms holds at most one wall-clock time per key. The work queue's delays cannot replace it: they follow the monotonic
// clock, which ignores system sleep and clock changes. It is safe for concurrent use.
type alarms struct {
	earlier chan struct{} // signaled when the first alarm may have moved forward

	mu    sync.Mutex
	byKey map[string]*alarm
	heap  alarmHeap
}

type alarm struct {
	key      string
	time     time.Time
	priority reconcile.Priority
	slack    time.Duration // orders alarms of one time, smallest first
	index    int           // in the heap
}

func newAlarms() *alarms { return &alarms{earlier: make(chan struct{}, 1), byKey: map[string]*alarm{}} }

// set replaces the alarm of next.key. A zero time clears it.
func (a *alarms) set(next alarm) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if old := a.byKey[next.key]; old != nil {
		heap.Remove(&a.heap, old.index)
		delete(a.byKey, old.key)
	}
	if next.time.IsZero() {
		return
	}
	a.byKey[next.key] = &next
	heap.Push(&a.heap, &next)
	if next.index == 0 {
		select {
		case a.earlier <- struct{}{}:
		default:
		}
	}
}

// fire enqueues the keys whose time has come, in order, and returns the time of the next alarm, or the zero time.
func (a *alarms) fire(now time.Time, queue reconcile.Queue) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.heap) > 0 {
		first := a.heap[0]
		if first.time.After(now) {
			return first.time
		}
		heap.Pop(&a.heap)
		delete(a.byKey, first.key)
		queue.AddWithPriority(first.key, first.priority, 0)
	}
	return time.Time{}
}

// alarmHeap implements heap.Interface.
type alarmHeap []*alarm

func (h alarmHeap) Len() int { return len(h) }

func (h alarmHeap) Less(i, j int) bool {
	return cmp.Or(h[i].time.Compare(h[j].time), cmp.Compare(h[i].slack, h[j].slack), cmp.Compare(h[i].key, h[j].key)) < 0
}

func (h alarmHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *alarmHeap) Push(x any) {
	a := x.(*alarm)
	a.index = len(*h)
	*h = append(*h, a)
}

func (h *alarmHeap) Pop() any {
	last := len(*h) - 1
	a := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return a
}
