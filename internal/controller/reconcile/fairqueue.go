// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"strings"
	"time"

	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"
)

// Priority orders the keys of one namespace. Keys of equal priority are served first in, first out.
type Priority int

// The priorities, highest first.
const (
	resumed Priority = iota // a postponed status whose turn has come; behind a burst of starts, it would lose its minimum share
	Urgent                  // deadlines and scheduled starts
	Normal
	Low        // counter updates and cleanup
	Background // a pass over all objects, which other work must not queue behind
	numPriorities
)

// Queue is a controller's work queue. The text before the first "/" of a key is its namespace; keys without a "/"
// share one. FairQueue implements it, and tests substitute reconciletest.ManualQueue.
type Queue interface {
	// Add enqueues key at Normal priority.
	Add(key string)
	// AddAfter enqueues key at Normal priority after d.
	AddAfter(key string, d time.Duration)
	// AddWithPriority enqueues key after d, or now if d <= 0. A waiting key is promoted but never demoted.
	// Of several pending delays with one priority, only the earliest is kept.
	AddWithPriority(key string, p Priority, d time.Duration)
	// AddRateLimited enqueues key after a backoff that grows until Forget.
	AddRateLimited(key string)
	Forget(key string)
	NumRequeues(key string) int
	// Get blocks until a key may be synced. The key is not handed out again before Done.
	Get() (key string, shutdown bool)
	Done(key string)
	// ShutDown discards the waiting keys and unblocks Get.
	ShutDown()
}

// FairQueue is a client-go workqueue that serves namespaces round-robin and limits how many keys of each are synced
// concurrently. It is safe for concurrent use.
type FairQueue struct {
	order   *fairOrder
	keys    workqueue.TypedInterface[string]
	delayed [numPriorities]workqueue.TypedDelayingInterface[string]
	backoff workqueue.TypedRateLimiter[string]
}

// NewFairQueue returns a queue whose workqueue metrics carry name. It hands out up to workers keys at a time. A
// namespace with less than an equal share of those is served even when other namespaces hold them all.
func NewFairQueue(name string, workers int, c clock.WithTicker) *FairQueue {
	q := &FairQueue{order: newFairOrder(workers, c), backoff: RetryDelays()}
	q.keys = workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[string]{Name: name, Clock: c, Queue: q.order})
	for p := range numPriorities {
		q.delayed[p] = workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[string]{
			Name: name, Clock: c, Queue: prioritized{TypedInterface: q.keys, order: q.order, priority: p},
		})
	}
	return q
}

// Add implements Queue.
func (q *FairQueue) Add(key string) { q.AddWithPriority(key, Normal, 0) }

// AddAfter implements Queue.
func (q *FairQueue) AddAfter(key string, d time.Duration) { q.AddWithPriority(key, Normal, d) }

// AddWithPriority implements Queue.
func (q *FairQueue) AddWithPriority(key string, p Priority, d time.Duration) {
	if d <= 0 {
		q.delayed[p].Add(key) // AddAfter would count a retry in the metrics
		return
	}
	q.delayed[p].AddAfter(key, d)
}

// AddRateLimited implements Queue.
func (q *FairQueue) AddRateLimited(key string) { q.AddAfter(key, q.backoff.When(key)) }

// Forget implements Queue.
func (q *FairQueue) Forget(key string) { q.backoff.Forget(key) }

// NumRequeues implements Queue.
func (q *FairQueue) NumRequeues(key string) int { return q.backoff.NumRequeues(key) }

// Len returns the number of waiting keys, not counting delayed ones.
func (q *FairQueue) Len() int { return q.keys.Len() }

// Get implements Queue.
func (q *FairQueue) Get() (key string, shutdown bool) {
	// The workqueue hands out a key whenever it has one, so the wait for a namespace's share comes first.
	if !q.order.admit() {
		return "", true
	}
	return q.keys.Get()
}

// Done implements Queue.
func (q *FairQueue) Done(key string) {
	q.order.finish(key) // first, because the next sync of the key can begin at once
	q.keys.Done(key)
}

// ShutDown implements Queue.
func (q *FairQueue) ShutDown() {
	q.order.close()
	for _, d := range q.delayed {
		d.ShutDown()
	}
}

// drain removes the waiting keys from workqueue_depth, which the next queue of this name shares. Call it after ShutDown, once no
// worker is left.
func (q *FairQueue) drain() {
	for range q.order.admitAll() {
		q.keys.Get()
	}
}

// prioritized is a view of a workqueue that adds keys at one priority.
type prioritized struct {
	workqueue.TypedInterface[string]

	order    *fairOrder
	priority Priority
}

func (p prioritized) Add(key string) {
	p.order.request(key, p.priority)
	p.TypedInterface.Add(key)
}

func namespaceOf(key string) string {
	if namespace, _, ok := strings.Cut(key, "/"); ok {
		return namespace
	}
	return ""
}
