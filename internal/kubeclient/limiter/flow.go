// SPDX-License-Identifier: Apache-2.0

package limiter

import (
	"context"
	"sync/atomic"
)

type (
	limiterKey struct{}
	flowKey    struct{}
	classKey   struct{}
	aheadKey   struct{}
)

// NewContext returns a context that carries l.
func NewContext(ctx context.Context, l *Limiter) context.Context {
	return context.WithValue(ctx, limiterKey{}, l)
}

// FromContext returns the Limiter of ctx, or a new one.
func FromContext(ctx context.Context) *Limiter {
	if l, ok := ctx.Value(limiterKey{}).(*Limiter); ok {
		return l
	}
	return New()
}

// WithClass returns a context whose requests have that class, whatever their method.
func WithClass(ctx context.Context, class Class) context.Context {
	return context.WithValue(ctx, classKey{}, class)
}

// HasClass reports whether ctx comes from WithClass.
func HasClass(ctx context.Context) bool { return ctx.Value(classKey{}) != nil }

// Ahead returns a context whose requests go ahead of the others of their class and namespace. It is for the write that records a
// start, which would otherwise queue a second time.
func Ahead(ctx context.Context) context.Context { return context.WithValue(ctx, aheadKey{}, true) }

// Flow is the requests of one sync.
type Flow struct {
	limiter   *Limiter
	namespace string
	yield     func()
	inBatch   atomic.Bool  // Each holds the permits
	tokens    atomic.Int64 // that came with those permits and are not used yet

	// Guarded by the Limiter's lock.
	waiting  []*permit // oldest first; may include granted ones
	promoted bool
}

// NewFlow returns a context for the requests of one sync. yield is called before each of them that is less urgent than Start.
func (l *Limiter) NewFlow(ctx context.Context, namespace string, yield func()) (context.Context, *Flow) {
	f := &Flow{limiter: l, namespace: namespace, yield: yield}
	return context.WithValue(ctx, flowKey{}, f), f
}

// Promote gives the waiting and all further requests of f the class Start, because a start or a deadline waits for the sync.
func (f *Flow) Promote() {
	l := f.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	f.promoted = true
	for _, p := range f.waiting {
		if p.element != nil && p.class != Start {
			l.dequeue(p)
			p.class = Start
			l.enqueue(p)
		}
	}
	l.grant()
}

// track makes a new permit subject to Promote.
func (f *Flow) track(p *permit) {
	for len(f.waiting) > 0 && f.waiting[0].element == nil {
		f.waiting = f.waiting[1:]
	}
	if f.waiting = append(f.waiting, p); f.promoted {
		p.class = Start
	}
}

func (f *Flow) acquire(canceled <-chan struct{}, class Class, ahead bool) *permit {
	if class != Start {
		f.yield()
	}
	return f.limiter.acquire(canceled, f.namespace, class, ahead, f)
}
