// SPDX-License-Identifier: Apache-2.0

// Package limiter orders and limits the API requests of a process.
//
// When the API server is saturated, something must wait. A Limiter decides what: it serves three classes in order, gives namespaces
// turns within a class, and adapts the number of concurrent requests to the API server's latency. Start reading at Limiter.next.
package limiter

import (
	"container/list"
	"slices"
	"sync"
)

// Class is the urgency of a request.
type Class int

// The classes, most urgent first.
const (
	Start   Class = iota // creates work, or stops it at a deadline
	Status               // reports on work
	Cleanup              // events, finalizers of finished Jobs and expired objects
	numClasses
)

// String returns the value of the metric label.
func (c Class) String() string { return [...]string{"start", "status", "cleanup"}[c] }

const (
	// Every class may use 1/minShareDivisor of the limit, and at least one request, whatever the others want.
	minShareDivisor = 16
	// maxOvercommit bounds, as a multiple of the limit, the requests that the namespaces' guaranteed shares can add up to.
	maxOvercommit = 16
)

// Limiter is safe for concurrent use.
type Limiter struct {
	mu         sync.Mutex
	limit      adaptiveLimit
	rate       *tokens // nil without a limit on requests per second
	running    int
	holders    int // namespaces with running requests
	byClass    [numClasses]int
	namespaces map[string]*namespace    // those with waiting or running requests
	turns      [numClasses][]*namespace // those with waiting requests, next first
}

type namespace struct {
	name    string
	running int
	batches int // calls of Each with several requests
	waiting [numClasses]lane
}

// lane holds the waiting permits of one namespace and class in order of arrival, except that those marked ahead come first.
type lane struct {
	list.List

	lastAhead *list.Element
	singles   int // permits that belong to no batch
}

func (l *lane) add(p *permit) {
	if !p.batched {
		l.singles++
	}
	switch {
	case !p.ahead:
		p.element = l.PushBack(p)
		return
	case l.lastAhead == nil:
		p.element = l.PushFront(p)
	default:
		p.element = l.InsertAfter(p, l.lastAhead)
	}
	l.lastAhead = p.element
}

func (l *lane) remove(p *permit) {
	if !p.batched {
		l.singles--
	}
	if l.lastAhead == p.element {
		l.lastAhead = p.element.Prev()
	}
	l.Remove(p.element)
	p.element = nil
}

// permit is the right to send one request at a time.
type permit struct {
	limiter   *Limiter
	namespace *namespace
	class     Class
	ahead     bool
	batched   bool
	element   *list.Element // nil once granted
	granted   chan struct{}
}

// New returns a Limiter.
func New() *Limiter { return NewUpTo(maxLimit) }

// NewUpTo returns a Limiter whose limit never exceeds ceiling, which is taken to be between 2 and 512.
func NewUpTo(ceiling int) *Limiter {
	registerMetrics()
	l := &Limiter{namespaces: map[string]*namespace{}}
	l.limit.init(ceiling)
	return l
}

// Growth returns the limit as a multiple of that for a nearby API server, and at least 1.
func (l *Limiter) Growth() float64 { return max(1, float64(l.limit.get())/baseLimit) }

// acquire waits for a permit. It returns nil if canceled is closed first. flow may be nil.
func (l *Limiter) acquire(canceled <-chan struct{}, name string, class Class, ahead bool, flow *Flow) *permit {
	l.mu.Lock()
	p := &permit{namespace: l.namespace(name), class: class, ahead: ahead}
	l.request(p, flow)
	l.mu.Unlock()
	select {
	case <-p.granted:
		return p
	case <-canceled:
		l.release(p)
		return nil
	}
}

func (l *Limiter) namespace(name string) *namespace {
	if l.namespaces[name] == nil {
		l.namespaces[name] = &namespace{name: name}
	}
	return l.namespaces[name]
}

func (l *Limiter) request(p *permit, flow *Flow) {
	p.limiter, p.granted = l, make(chan struct{})
	if flow != nil {
		flow.track(p)
	}
	l.enqueue(p)
	l.grant()
}

// release returns a granted permit, or withdraws a waiting one.
func (l *Limiter) release(p *permit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.element != nil {
		l.dequeue(p)
	} else {
		l.count(p, -1)
	}
	l.forgetIfIdle(p.namespace)
	l.grant()
}

func (l *Limiter) forgetIfIdle(ns *namespace) {
	idle := ns.running == 0 && ns.batches == 0
	for class := range ns.waiting {
		idle = idle && ns.waiting[class].Len() == 0
	}
	if idle {
		delete(l.namespaces, ns.name)
	}
}

func (l *Limiter) count(p *permit, n int) {
	l.running += n
	l.byClass[p.class] += n
	l.holders -= min(1, p.namespace.running)
	p.namespace.running += n
	l.holders += min(1, p.namespace.running)
}

func (l *Limiter) enqueue(p *permit) {
	lane := &p.namespace.waiting[p.class]
	if lane.add(p); lane.Len() == 1 {
		l.turns[p.class] = append(l.turns[p.class], p.namespace)
	}
	waitingRequests.WithLabelValues(p.class.String()).Inc()
}

func (l *Limiter) dequeue(p *permit) {
	lane := &p.namespace.waiting[p.class]
	if lane.remove(p); lane.Len() == 0 {
		l.endTurn(p)
	}
	waitingRequests.WithLabelValues(p.class.String()).Dec()
}

func (l *Limiter) endTurn(p *permit) {
	i := slices.Index(l.turns[p.class], p.namespace)
	l.turns[p.class] = slices.Delete(l.turns[p.class], i, i+1)
}

// grant starts every request that may run.
func (l *Limiter) grant() {
	for p := l.next(); p != nil; p = l.next() {
		if !l.takeToken(p.class) {
			return // a higher limit would not help
		}
		if l.dequeue(p); p.namespace.waiting[p.class].Len() > 0 {
			l.endTurn(p)
			l.turns[p.class] = append(l.turns[p.class], p.namespace)
		}
		l.count(p, 1)
		close(p.granted)
	}
	if len(l.turns[Start])+len(l.turns[Status])+len(l.turns[Cleanup]) > 0 {
		l.limit.binding = true
	}
}

// next returns the request to start, or nil. Three rules apply in order:
//
//  1. A class below its minimum share is served, so that a long burst of starts cannot hold back every status.
//     Under a rate limit, few requests run at once, so the share also applies to the tokens.
//  2. Room below the limit goes to the most urgent class. One namespace may use all of it.
//  3. A namespace below an equal share of the limit is served even if others use the whole limit. Their requests cannot be
//     preempted, and may be waiting for a slow webhook.
func (l *Limiter) next() *permit {
	limit := l.limit.get()
	first := func(class Class, ns *namespace) *permit { return ns.waiting[class].Front().Value.(*permit) }
	for class := range numClasses {
		if len(l.turns[class]) > 0 && l.rate.isOwedTo(class) && l.running < limit {
			return first(class, l.turns[class][0])
		}
	}
	for class := range numClasses {
		if l.rate != nil && l.running < limit {
			break // with every class below its share, this rule would divide the tokens equally
		}
		if len(l.turns[class]) > 0 && l.byClass[class] < max(1, limit/minShareDivisor) {
			return first(class, l.turns[class][0])
		}
	}
	for class := range numClasses {
		if len(l.turns[class]) > 0 && l.running < limit {
			return first(class, l.turns[class][0])
		}
	}
	if l.running >= min(maxOvercommit*limit, 2*maxLimit) {
		return nil
	}
	// When the limit is spread over more namespaces than it has requests, only starts keep a guarantee. Otherwise every status and
	// event would pass the waiting starts.
	equal, forNewcomer := limit/max(1, l.holders), limit/(l.holders+1)
	for class, atLeast := range [...]int{Start: 1, Status: 0, Cleanup: 0} {
		if max(atLeast, equal) == 0 {
			continue
		}
		i := slices.IndexFunc(l.turns[class], func(ns *namespace) bool {
			return ns.running == 0 && max(atLeast, forNewcomer) > 0 || ns.running > 0 && ns.running < equal
		})
		if i >= 0 {
			return first(Class(class), l.turns[class][i])
		}
	}
	return nil
}
