// SPDX-License-Identifier: Apache-2.0

package limiter

import (
	"cmp"
	"net/http"
	"strings"
	"time"
)

// Wrap returns a transport that limits all writes, and the reads of syncs. Other reads count only toward a rate limit.
func (l *Limiter) Wrap(next http.RoundTripper) http.RoundTripper { return transport{l, next} }

type transport struct {
	limiter *Limiter
	next    http.RoundTripper
}

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	l, kind := t.limiter, kindOf(r)
	flow, _ := r.Context().Value(flowKey{}).(*Flow)
	p, err := l.admit(r, kind, flow)
	if err != nil {
		if r.Body != nil {
			_ = r.Body.Close() // a RoundTripper must close it, and the request fails either way
		}
		return nil, err
	}
	if p != nil {
		defer p.limiter.release(p)
	}
	l.mu.Lock()
	result := response{kind: kind, concurrent: l.running}
	l.mu.Unlock()
	sent := time.Now()
	answer, err := t.next.RoundTrip(r)
	result.latency = time.Since(sent)
	if err == nil {
		result.succeeded = answer.StatusCode < http.StatusMultipleChoices
		// Admission can answer 429 too, for one tenant or for events. It sends a Status object, and an overloaded API server plain text.
		fromAdmission := strings.HasPrefix(answer.Header.Get("Content-Type"), "application/") && answer.Header.Get("Retry-After") == ""
		result.throttled = answer.StatusCode == http.StatusTooManyRequests && !fromAdmission
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.Method == http.MethodGet && err == nil {
		l.limit.recordRead(result.latency)
	}
	if r.Method != http.MethodGet || flow != nil {
		l.limit.record(result, sent)
	}
	l.grant()
	return answer, err
}

// admit waits until r may be sent. It returns the permit to release, or nil if r has none of its own.
func (l *Limiter) admit(r *http.Request, kind requestKind, flow *Flow) (*permit, error) {
	ctx := r.Context()
	class, ahead := classOf(r, kind), ctx.Value(aheadKey{}) != nil
	var p *permit
	switch {
	case flow == nil && r.Method == http.MethodGet:
		if r.URL.Query().Has("watch") {
			return nil, nil
		}
		return nil, l.rate.wait(ctx)
	case flow == nil:
		p = l.acquire(ctx.Done(), kind.namespace, class, ahead, nil)
	case !flow.inBatch.Load():
		p = flow.acquire(ctx.Done(), class, ahead)
	case flow.tokens.Add(-1) >= 0:
		return nil, ctx.Err()
	default: // a second request under one permit
		flow.tokens.Add(1)
		return nil, cmp.Or(ctx.Err(), l.rate.wait(ctx))
	}
	if p == nil {
		return nil, ctx.Err()
	}
	return p, nil
}

// WrappedRoundTripper lets client-go reach the underlying transport.
func (t transport) WrappedRoundTripper() http.RoundTripper { return t.next }

// classOf returns the class of the request's context, or else the usual one of its method.
func classOf(r *http.Request, kind requestKind) Class {
	switch class, ok := r.Context().Value(classKey{}).(Class); {
	case ok:
		return class
	case kind.resource == "events":
		return Cleanup
	case r.Method == http.MethodPut, r.Method == http.MethodPatch:
		return Status
	}
	return Start
}

// kindOf reads a path such as /apis/batch/v1/namespaces/default/jobs/pi/status. Cluster-scoped resources are one kind.
func kindOf(r *http.Request) requestKind {
	kind := requestKind{method: r.Method}
	prefix, rest, namespaced := strings.Cut(r.URL.Path, "/namespaces/")
	if !namespaced {
		return kind
	}
	kind.namespace, rest, _ = strings.Cut(rest, "/")
	if kind.resource, _, _ = strings.Cut(rest, "/"); kind.resource != "events" {
		kind.resource += prefix // batch and Volcano both have jobs
	}
	return kind
}
