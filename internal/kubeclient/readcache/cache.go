// SPDX-License-Identifier: Apache-2.0

// Package readcache answers repeated reads of the API server from memory, for pages that poll. A watch tells it when a response is
// outdated, so a page costs no requests while nothing changes and still shows a change at its next poll. Unlike an informer, it holds
// only the responses that pages are using.
//
// All requests through one Cache must have the same credentials. Start reading at Cache.roundTrip.
package readcache

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
)

const (
	// unwatchedTTL is how long a response is used if no watch can cover it.
	unwatchedTTL = 10 * time.Second
	// idleTimeout ends the watch of a request that is no longer repeated.
	idleTimeout = 30 * time.Second

	// Beyond these, requests go to the API server.
	maxEntries       = 500
	maxBytes         = 32 << 20
	maxResponseBytes = 8 << 20
)

type allowKey struct{}

// Allow returns a context whose reads may be answered from a Cache. They can miss a write of the last few milliseconds.
func Allow(ctx context.Context) context.Context { return context.WithValue(ctx, allowKey{}, true) }

// Cache is safe for concurrent use.
type Cache struct {
	client  metadata.Interface
	prefix  string // of the API server's paths, behind a gateway
	clock   clock.WithTicker
	started chan *entry // to be watched

	mu      sync.Mutex
	entries map[string]*entry
	bytes   int
}

// entry is one request. Cache.mu guards the fields after target.
type entry struct {
	target *target // nil if it cannot be watched

	used     time.Time
	state    watchState
	stop     context.CancelFunc // of its watch, or nil
	changes  int                // grows whenever a request in flight may return an outdated response
	response *response
}

type watchState int

const (
	unwatched watchState = iota
	starting
	watching
	unwatchable // the permission or the resource is missing
)

type response struct {
	status  int
	header  http.Header
	body    []byte
	expires time.Time // zero if a watch covers it
}

// New returns a cache for the API server and credentials of config. It sends no request.
func New(config *rest.Config, clock clock.WithTicker) (*Cache, error) {
	server, _, err := rest.DefaultServerUrlFor(config)
	if err != nil {
		return nil, err
	}
	config = rest.CopyConfig(config)
	config.Timeout, config.QPS = 0, -1
	client, err := metadata.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	return &Cache{
		client: client, prefix: strings.TrimSuffix(server.Path, "/"), clock: clock,
		started: make(chan *entry, maxEntries), entries: map[string]*entry{},
	}, nil
}

// Wrap is for rest.Config.Wrap.
func (c *Cache) Wrap(next http.RoundTripper) http.RoundTripper { return &transport{c, next} }

type transport struct {
	cache *Cache
	next  http.RoundTripper
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	return t.cache.roundTrip(r, t.next)
}

func (c *Cache) roundTrip(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	if r.Method != http.MethodGet || r.Context().Value(allowKey{}) == nil {
		return next.RoundTrip(r)
	}
	target, cacheable := parseTarget(&url.URL{Path: strings.TrimPrefix(r.URL.Path, c.prefix), RawQuery: r.URL.RawQuery})
	if !cacheable {
		return next.RoundTrip(r)
	}
	e, cached, changes := c.lookup(r.Header.Get("Accept")+" "+r.URL.RequestURI(), target)
	if cached != nil {
		return &http.Response{
			StatusCode: cached.status, Header: cached.header.Clone(), Body: io.NopCloser(bytes.NewReader(cached.body)), Request: r,
		}, nil
	}
	reply, err := next.RoundTrip(r)
	if err != nil || e == nil || !isLasting(reply.StatusCode) {
		return reply, err
	}
	body, err := io.ReadAll(io.LimitReader(reply.Body, maxResponseBytes))
	if err != nil {
		_ = reply.Body.Close() // the read's error is the cause
		return nil, err
	}
	if len(body) < maxResponseBytes {
		c.store(e, changes, &response{status: reply.StatusCode, header: reply.Header.Clone(), body: body})
	}
	reply.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(body), reply.Body), reply.Body}
	return reply, nil
}

func isLasting(status int) bool {
	return status == http.StatusOK || status == http.StatusNotFound || status == http.StatusForbidden
}

// lookup returns no entry if there is no room for one. Only the second use of an entry starts its watch: most requests are not repeated.
func (c *Cache) lookup(key string, target *target) (e *entry, cached *response, changes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock.Now()
	switch e = c.entries[key]; {
	case e == nil && len(c.entries) == maxEntries:
		return nil, nil, 0
	case e == nil:
		e = &entry{target: target}
		if c.entries[key] = e; target == nil {
			e.state = unwatchable
		}
	case e.state == unwatched:
		select {
		case c.started <- e:
			e.state = starting
		default:
		}
	}
	if e.used = now; e.response != nil && (e.response.expires.IsZero() || now.Before(e.response.expires)) {
		return e, e.response, 0
	}
	return e, nil, e.changes
}

// store keeps a response unless something has changed since its request was sent. The start of a watch counts as a change, because the
// watch reports nothing from before it.
func (c *Cache) store(e *entry, changes int, r *response) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.changes != changes || e.state != watching && e.state != unwatchable {
		return
	}
	if e.state == unwatchable || r.status == http.StatusForbidden {
		r.expires = c.clock.Now().Add(unwatchedTTL)
	}
	if c.dropLocked(e); c.bytes+len(r.body) <= maxBytes {
		e.response, c.bytes = r, c.bytes+len(r.body)
	}
}

func (c *Cache) dropLocked(e *entry) {
	if e.response != nil {
		e.response, c.bytes = nil, c.bytes-len(e.response.body)
	}
}

// invalidate also sets the state of an entry's watch.
func (c *Cache) invalidate(e *entry, state watchState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.invalidateLocked(e, state)
}

func (c *Cache) invalidateLocked(e *entry, state watchState) {
	c.dropLocked(e)
	e.changes, e.state = e.changes+1, state
}
