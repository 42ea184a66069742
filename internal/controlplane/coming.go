// SPDX-License-Identifier: Apache-2.0

package controlplane

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	genericapiserver "k8s.io/apiserver/pkg/server"
)

const (
	// comingLimit is how long a client may have to wait for kinds that are coming. After that it gets the answer that there is.
	comingLimit = 20 * time.Second
	// schemaList is the path that lists the groups of which there are schemas. schemaPoll is how often that list is looked at while
	// groups are missing: the API server gathers schemas when it has time for it, up to a second after it serves the kinds. schemaLimit is
	// how long others wait for somebody to read the list.
	schemaList  = "/openapi/v3"
	schemaPoll  = 20 * time.Millisecond
	schemaLimit = 2 * time.Second
)

// comingKinds are kinds that other parts of this process define when the API server has started.
type comingKinds struct {
	served <-chan struct{} // closed once they are served
	groups []string

	read     chan struct{} // closed once the list of schemas, with these groups, was read
	readOnce sync.Once
}

func newComingKinds(served <-chan struct{}, groups []string) *comingKinds {
	return &comingKinds{served: served, groups: groups, read: make(chan struct{})}
}

// await keeps clients that have a certificate of their own from seeing a plane without the kinds that are coming: their questions for
// what there is, and for those kinds, are answered once served is closed. Everything else, such as a Job, goes through at once. The
// parts of this process, which make those kinds, have no certificate.
//
// The list of schemas waits for everybody, until the groups are in it. The API server itself reads it for its mutating policies, and
// then not for another five seconds, in which it would refuse the objects of groups that it has not found. So clients with such objects
// let it read first.
func (k *comingKinds) await(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		path := strings.TrimSuffix(req.URL.Path, "/")
		known := req.TLS != nil && len(req.TLS.PeerCertificates) > 0
		if path != schemaList && (!known || !dependsOn(path, k.groups)) {
			next.ServeHTTP(w, req)
			return
		}
		ctx, cancel := context.WithTimeout(req.Context(), comingLimit)
		defer cancel()
		select {
		case <-k.served:
		case <-ctx.Done():
		}
		switch {
		case path == schemaList:
			k.awaitSchemas(ctx, next, req)
			defer k.wasRead()
		case slices.Contains(k.groups, groupOf(path)):
			if req.Method == http.MethodPost {
				w = retryUnavailable{w}
			}
			select {
			case <-k.read:
			case <-ctx.Done():
			case <-time.After(schemaLimit):
				k.wasRead()
			}
		}
		next.ServeHTTP(w, req)
	})
}

// retryUnavailable makes clients retry a 503. Mutating admission policies return it until they have parsed the list of schemas, and
// nothing reports when that has happened.
type retryUnavailable struct{ http.ResponseWriter }

func (w retryUnavailable) WriteHeader(code int) {
	if code == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	w.ResponseWriter.WriteHeader(code)
}

func (k *comingKinds) wasRead() { k.readOnce.Do(func() { close(k.read) }) }

// awaitSchemas returns once the answer to req, which asks for the list of schemas, names all groups, when it is no list, or when ctx ends.
func (k *comingKinds) awaitSchemas(ctx context.Context, next http.Handler, req *http.Request) {
	ask := req.Clone(ctx)
	for _, name := range []string{"Accept-Encoding", "If-None-Match"} {
		ask.Header.Del(name)
	}
	for ctx.Err() == nil {
		answer := answer{header: http.Header{}}
		next.ServeHTTP(&answer, ask.Clone(ctx))
		missing := func(group string) bool { return !bytes.Contains(answer.body.Bytes(), []byte(`"apis/`+group+`/`)) }
		if answer.failed || !slices.ContainsFunc(k.groups, missing) {
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(schemaPoll):
		}
	}
}

// answer takes what a handler says.
type answer struct {
	header http.Header
	failed bool
	body   bytes.Buffer
}

func (a *answer) Header() http.Header                { return a.header }
func (a *answer) WriteHeader(code int)               { a.failed = code != http.StatusOK }
func (a *answer) Write(data []byte) (n int, _ error) { return a.body.Write(data) }

// dependsOn reports whether the answer to a request for path would be another one without the groups.
func dependsOn(path string, groups []string) bool {
	return path == "/api" || path == "/apis" || path == "/openapi" || strings.HasPrefix(path, "/openapi/") || slices.Contains(groups, groupOf(path))
}

// groupOf returns the API group that path belongs to; "" for the oldest group, and for what belongs to none.
func groupOf(path string) string {
	rest, ok := strings.CutPrefix(path, "/apis/")
	if !ok {
		return ""
	}
	group, _, _ := strings.Cut(rest, "/")
	return group
}

// before puts await before everything else that the API server does with a request.
func (k *comingKinds) before(config *genericapiserver.Config) {
	build := config.BuildHandlerChainFunc
	config.BuildHandlerChainFunc = func(api http.Handler, c *genericapiserver.Config) http.Handler {
		return k.await(build(api, c))
	}
}
