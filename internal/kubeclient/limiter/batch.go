// SPDX-License-Identifier: Apache-2.0

package limiter

import (
	"context"
	"sync"
	"sync/atomic"
)

type untilKey struct{}

// Until returns a context on which Each and SlowStartBatch make no further call once stop returns true.
func Until(ctx context.Context, stop func() bool) context.Context {
	return context.WithValue(ctx, untilKey{}, stop)
}

func isStopped(ctx context.Context) bool {
	stop, ok := ctx.Value(untilKey{}).(func() bool)
	return ok && stop()
}

// Each calls do(0) to do(n-1), each with a permit for its requests, and waits for them. do must not call Each. A panic in do stops
// further calls and is raised again in the caller. Once ctx is canceled, the remaining calls are made without waiting. Outside a Flow,
// the calls run in order. WithClass overrides class.
func Each(ctx context.Context, class Class, n int, do func(i int)) {
	f, ok := ctx.Value(flowKey{}).(*Flow)
	if !ok || n == 0 {
		for i := 0; i < n && !isStopped(ctx); i++ {
			do(i)
		}
		return
	}
	if override, ok := ctx.Value(classKey{}).(Class); ok {
		class = override
	}
	b := f.beginBatch(class, n)
	defer b.end()
	var calls sync.WaitGroup
	idle := make(chan func()) // a goroutine that has sent a request has grown its stack, so it takes the next
	var panicked atomic.Pointer[any]
	for i := 0; i < n && panicked.Load() == nil && !isStopped(ctx); i++ {
		p := b.next(n - i)
		select {
		case <-p.granted:
			f.tokens.Add(1)
		case <-ctx.Done(): // do's requests fail without being sent
		}
		if isStopped(ctx) {
			f.limiter.release(p)
			break
		}
		call := func() {
			defer f.limiter.release(p)
			defer func() {
				if r := recover(); r != nil {
					panicked.Store(&r)
				}
			}()
			do(i)
		}
		if i == n-1 || ctx.Err() != nil {
			call()
			continue
		}
		select {
		case idle <- call:
		default:
			calls.Go(func() {
				for next := call; next != nil; next = <-idle {
					next()
				}
			})
		}
	}
	close(idle)
	calls.Wait()
	if r := panicked.Load(); r != nil {
		panic(*r)
	}
}

// batch requests the permits of one call of Each.
type batch struct {
	flow      *Flow
	class     Class
	several   bool
	requested []*permit // not yet returned by next
}

func (f *Flow) beginBatch(class Class, n int) *batch {
	if class != Start {
		f.yield()
	}
	f.inBatch.Store(true)
	l := f.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	b := &batch{flow: f, class: class, several: n > 1}
	if b.several {
		l.namespace(f.namespace).batches++
	}
	return b
}

// next returns a permit that may still be waiting. left is the number of calls that have none.
//
// The batches of a namespace together take as many places in its lane as the single requests do, and at least one each. With only one
// place, each pod of a large Job would wait for the statuses of all other Jobs. With a place for every pod, a small Job would wait for
// the whole of a large one.
func (b *batch) next(left int) *permit {
	l := b.flow.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.flow.promoted {
		b.class = Start
	}
	ns := l.namespace(b.flow.namespace)
	places := min(left, max(1, ns.waiting[b.class].singles/max(1, ns.batches)))
	for len(b.requested) < places {
		p := &permit{namespace: ns, class: b.class, batched: b.several}
		l.request(p, b.flow)
		b.requested = append(b.requested, p)
	}
	p := b.requested[0]
	b.requested = b.requested[1:]
	return p
}

func (b *batch) end() {
	l := b.flow.limiter
	for _, p := range b.requested { // after a panic or a stop
		l.release(p)
	}
	b.flow.inBatch.Store(false)
	b.flow.tokens.Store(0)
	if b.several {
		l.mu.Lock()
		defer l.mu.Unlock()
		ns := l.namespace(b.flow.namespace)
		ns.batches--
		l.forgetIfIdle(ns)
	}
}

// SlowStartBatch is like Each for the class Start, but works in batches of 1, 2, 4 and so on, and stops after a batch in which do
// returned false. A request that is bound to fail, such as one over quota, is then sent once instead of n times.
func SlowStartBatch(ctx context.Context, n int, do func(i int) bool) {
	var stop atomic.Bool
	for first, size := 0, 1; first < n && !stop.Load() && !isStopped(ctx); first, size = first+size, 2*size {
		Each(ctx, Start, min(size, n-first), func(i int) {
			if !do(first + i) {
				stop.Store(true)
			}
		})
	}
}
