// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"container/list"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

// maxYielded bounds the syncs that wait without a worker, at about 50 KB each. Further syncs keep theirs, so that starts cannot outrun
// statuses without limit.
const maxYielded = 2048

// headStart returns how much earlier a key of this priority counts as enqueued. Unlike strict priorities, head
// starts cannot starve a key: a Low key yields only to Normal keys that arrive within 500 ms of it.
func (p Priority) headStart() time.Duration {
	switch p {
	case resumed:
		return time.Hour
	case Urgent:
		return 2 * time.Minute
	case Normal:
		return 500 * time.Millisecond
	case Background:
		return -time.Minute
	default:
		return 0
	}
}

// fairOrder is the storage of a FairQueue and implements workqueue.Queue. The workqueue calls Touch, Push, Len and
// Pop under its own lock, so fairOrder must never call the workqueue.
type fairOrder struct {
	clock clock.PassiveClock

	mu        sync.Mutex
	changed   sync.Cond
	workers   int
	growth    func() float64 // multiplies workers; nil means 1
	shares    shares
	flows     map[string]*limiter.Flow // of the running syncs
	yielded   sets.Set[string]         // running syncs that hold no worker
	requested map[string]Priority      // for the next Push or Touch, which take no priority
	waiting   map[string]*list.Element // of waitingKey
	admitted  []string                 // chosen by admit, for Pop
	closed    bool
}

// lanes holds the waiting keys of one namespace by priority.
type lanes [numPriorities]list.List

type waitingKey struct {
	key      string
	lanes    *lanes
	priority Priority
	rank     time.Time // earliest first
}

func newFairOrder(workers int, c clock.PassiveClock) *fairOrder {
	o := &fairOrder{
		clock: c, workers: max(1, workers), shares: shares{active: map[string]*share{}},
		flows: map[string]*limiter.Flow{}, yielded: sets.New[string](),
		requested: map[string]Priority{}, waiting: map[string]*list.Element{},
	}
	o.changed.L = &o.mu
	return o
}

// request records the priority of a key that is about to be added.
func (o *fairOrder) request(key string, p Priority) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if old, ok := o.requested[key]; !o.closed && (!ok || p < old) {
		o.requested[key] = p
	}
	o.promoteLocked(key)
}

// begin records the requests of a sync.
func (o *fairOrder) begin(key string, flow *limiter.Flow) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.flows[key] = flow
	o.promoteLocked(key)
}

// promoteLocked hurries a running sync if an urgent one of the same key must wait for it.
func (o *fairOrder) promoteLocked(key string) {
	if p, ok := o.requested[key]; ok && p <= Urgent && o.flows[key] != nil {
		o.flows[key].Promote()
	}
}

// yield frees the worker of a running sync. The key is still not handed out again before the sync has finished.
func (o *fairOrder) yield(key string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.flows[key] != nil && !o.yielded.Has(key) && len(o.yielded) < maxYielded {
		o.yielded.Insert(key)
		o.shares.finish(namespaceOf(key))
		o.changed.Broadcast()
	}
}

// Push stores a key that is not waiting.
func (o *fairOrder) Push(key string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p, ok := o.requested[key]
	if !ok {
		p = Normal // a concurrent Add of the same key consumed the request
	}
	delete(o.requested, key)
	o.insertLocked(o.shares.add(namespaceOf(key)), key, p)
	o.changed.Broadcast()
}

// Touch promotes a waiting key if the requested priority serves it sooner.
func (o *fairOrder) Touch(key string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p, ok := o.requested[key]
	delete(o.requested, key)
	e := o.waiting[key]
	if !ok || e == nil {
		return
	}
	if w := e.Value.(*waitingKey); p < w.priority && o.rank(p).Before(w.rank) {
		w.lanes[w.priority].Remove(e)
		o.insertLocked(w.lanes, key, p)
	}
}

func (o *fairOrder) rank(p Priority) time.Time { return o.clock.Now().Add(-p.headStart()) }

func (o *fairOrder) insertLocked(l *lanes, key string, p Priority) {
	o.waiting[key] = l[p].PushBack(&waitingKey{key: key, lanes: l, priority: p, rank: o.rank(p)})
}

// Len returns the number of stored keys.
func (o *fairOrder) Len() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.waiting) + len(o.admitted)
}

// admit blocks until a key may run and sets it aside for Pop. It returns false once the queue is closed.
func (o *fairOrder) admit() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for !o.closed {
		workers := o.workers
		if o.growth != nil {
			workers = int(float64(workers) * o.growth())
		}
		if l := o.shares.start(workers); l != nil {
			key := l.pop()
			delete(o.waiting, key)
			o.admitted = append(o.admitted, key)
			return true
		}
		o.changed.Wait()
	}
	return false
}

// admitAll sets every key aside for Pop, and returns their number.
func (o *fairOrder) admitAll() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.admitted = slices.AppendSeq(o.admitted, maps.Keys(o.waiting))
	clear(o.waiting)
	return len(o.admitted)
}

// Pop returns a key that admit has set aside.
func (o *fairOrder) Pop() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	key := o.admitted[0]
	o.admitted = o.admitted[1:]
	return key
}

func (o *fairOrder) finish(key string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.yielded.Has(key) {
		o.shares.finish(namespaceOf(key))
	}
	delete(o.flows, key)
	o.yielded.Delete(key)
	o.changed.Broadcast()
}

func (o *fairOrder) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	o.changed.Broadcast()
}

// pop removes the key with the earliest rank. There must be one.
func (l *lanes) pop() string {
	var first *waitingKey
	for p := range l {
		if e := l[p].Front(); e != nil {
			if w := e.Value.(*waitingKey); first == nil || w.rank.Before(first.rank) {
				first = w
			}
		}
	}
	lane := &l[first.priority]
	lane.Remove(lane.Front())
	return first.key
}
