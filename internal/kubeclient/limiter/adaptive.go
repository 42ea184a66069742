// SPDX-License-Identifier: Apache-2.0

package limiter

import (
	"math"
	"sync/atomic"
	"time"
)

const (
	// baseLimit is the initial limit for a nearby API server. Latency alone never lowers the limit further: other clients of a busy
	// API server would get the capacity, and latency would stay as it is.
	baseLimit = 16
	minLimit  = 2
	maxLimit  = 512
	// assumedRate is the requests a second that the initial limit allows for, however distant the API server is.
	assumedRate = 200

	// A request has queued if it took queuedFactor times its baseline, plus queuedMargin.
	queuedFactor = 1.5
	queuedMargin = 5 * time.Millisecond
	// baselineAge is when a slower request may replace a baseline.
	baselineAge  = time.Minute
	maxBaselines = 1 << 14
)

// adaptiveLimit is the number of concurrent requests. It is adjusted once per round, which is as many responses as the limit.
// Except for get, its methods need the Limiter's lock.
type adaptiveLimit struct {
	value     atomic.Int64
	ceiling   int
	baselines map[requestKind]baseline
	roundTrip time.Duration // of the quickest read
	adapted   bool          // the limit is no longer the initial one

	// The current round.
	responses, compared, queued int
	throttled                   bool // a response was 429
	binding                     bool // a request has waited
}

// requestKind groups requests of similar latency. Webhooks differ between namespaces; "" stands for those without a baseline.
type requestKind struct{ namespace, method, resource string }

// baseline is the latency of a request that has not queued.
type baseline struct {
	latency  time.Duration
	measured time.Time
}

// response is the result of a request.
type response struct {
	kind       requestKind
	latency    time.Duration
	concurrent int // requests when it was sent
	succeeded  bool
	throttled  bool
}

func (a *adaptiveLimit) init(ceiling int) {
	a.ceiling = min(max(ceiling, minLimit), maxLimit)
	a.baselines = map[requestKind]baseline{}
	a.roundTrip = math.MaxInt64
	a.set(baseLimit)
}

// recordRead sets the initial limit from the latency of a read. Requests in transit do not load the API server, and doubling from
// baseLimit would cost the first burst several round trips. Writes cannot show the distance, because they may wait for webhooks.
func (a *adaptiveLimit) recordRead(latency time.Duration) {
	if !a.adapted && latency < a.roundTrip {
		a.roundTrip = latency
		a.set(baseLimit + int(assumedRate*latency.Seconds()))
	}
}

func (a *adaptiveLimit) get() int { return int(a.value.Load()) }

func (a *adaptiveLimit) set(limit int) {
	a.value.Store(int64(min(max(limit, minLimit), a.ceiling)))
	requestLimit.Set(float64(a.get()))
}

// record adapts the limit to a response. The first 429 of a round halves it; the others answer requests that were sent before that.
func (a *adaptiveLimit) record(r response, now time.Time) {
	limit := a.get()
	if r.throttled && !a.throttled {
		a.responses, a.throttled = limit/2-max(limit, r.concurrent), true // the round lasts until those have returned
		a.set(limit / 2)
		a.adapted = true
		return
	}
	a.compare(r, now)
	if a.responses++; a.responses < limit {
		return
	}
	switch {
	case a.throttled:
	case limit < baseLimit:
		a.set(limit + 1)
	case 2*a.queued > a.compared:
		a.set(max(baseLimit, limit*4/5))
	case a.binding && 4*a.queued < a.compared:
		a.set(2 * limit)
	}
	a.adapted = a.adapted || a.get() != limit
	a.responses, a.compared, a.queued, a.throttled, a.binding = 0, 0, 0, false, false
}

// compare counts whether r has queued, and updates the baselines. Only requests that were sent under light load replace one. Otherwise
// the baseline would follow the queue, and the limit would grow without end. A rejection may be quick, so it is no baseline.
func (a *adaptiveLimit) compare(r response, now time.Time) {
	if len(a.baselines) >= maxBaselines {
		clear(a.baselines)
	}
	anyNamespace := requestKind{method: r.kind.method, resource: r.kind.resource}
	for _, kind := range [...]requestKind{anyNamespace, r.kind} {
		old, known := a.baselines[kind]
		replaces := r.concurrent <= baseLimit && (r.latency < old.latency || now.Sub(old.measured) > baselineAge)
		if r.succeeded && (replaces || !known && kind == anyNamespace) {
			a.baselines[kind] = baseline{r.latency, now}
		}
	}
	b, known := a.baselines[r.kind]
	if !known {
		b, known = a.baselines[anyNamespace]
	}
	switch {
	case known && r.latency > time.Duration(queuedFactor*float64(b.latency))+queuedMargin:
		a.compared++
		a.queued++
	case r.succeeded:
		a.compared++
	}
}
