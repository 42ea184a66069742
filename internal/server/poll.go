// SPDX-License-Identifier: Apache-2.0

package server

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strings"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"

	"github.com/drover-dev/drover/internal/server/auth"
)

const (
	// recentDecisionTTL is how long a revoked user can still learn that a page has not changed.
	recentDecisionTTL  = 2 * time.Minute
	maxRecentDecisions = 20_000
)

type recentKey struct {
	user       string
	attributes authorizationv1.ResourceAttributes
}

// isPoll reports whether a request is one that an open page repeats.
func isPoll(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/api/") && r.URL.Path != "/api/logs/download"
}

// servePoll spares an unchanged page its SubjectAccessReviews, which would otherwise be repeated every CacheTTL.
//
// If the browser names the response that it has, the new one is computed with the user's recent decisions. If it is the same, the browser
// learns only that. Anything else is sent only if current decisions permit it, so a revocation takes effect as soon as before.
func (s *Server) servePoll(w http.ResponseWriter, r *http.Request, identity *auth.Identity, next http.Handler) {
	ctx, named, known := r.Context(), r.URL.Query().Get("namespace"), r.Header.Get("If-None-Match")
	a, reply := s.newAccess(ctx, identity, named), newReply()
	a.isRepeat = known != ""
	a.serve(reply, r, next)
	if a.isRepeat {
		if reply.status == http.StatusOK && reply.etag(r) == known {
			w.WriteHeader(http.StatusNotModified)
			return
		}
		if current := s.newAccess(ctx, identity, named); reply.status != http.StatusOK || !current.confirms(ctx, a) {
			reply = newReply()
			current.serve(reply, r, next)
		}
	}
	maps.Copy(w.Header(), reply.header)
	if reply.status == http.StatusOK {
		w.Header().Set("ETag", reply.etag(r))
	}
	w.WriteHeader(reply.status)
	_, _ = w.Write(reply.body.Bytes()) // fails only if the browser has left
}

// confirms reports whether a permits everything that an earlier access did.
func (a *access) confirms(ctx context.Context, earlier *access) bool {
	for attributes, wasAllowed := range earlier.decisions.Range {
		if !wasAllowed.(bool) {
			continue
		}
		if allowed, _ := a.review(ctx, attributes.(authorizationv1.ResourceAttributes)); !allowed { // the next attempt reports an error
			return false
		}
	}
	return true
}

// reply holds a response back.
type reply struct {
	status int
	header http.Header
	body   bytes.Buffer
}

func newReply() *reply { return &reply{status: http.StatusOK, header: http.Header{}} }

func (r *reply) Header() http.Header         { return r.header }
func (r *reply) WriteHeader(status int)      { r.status = status }
func (r *reply) Write(p []byte) (int, error) { return r.body.Write(p) }

// timelineEdges matches the times in an overview that move with the clock. The browser requests them again once a minute.
var timelineEdges = regexp.MustCompile(`"(now|from|to)":"[^"]*"`)

// etag is weak, because a proxy that compresses the response would make it so.
func (r *reply) etag(request *http.Request) string {
	body := r.body.Bytes()
	if request.URL.Path == "/api/overview" {
		body = timelineEdges.ReplaceAll(body, nil)
	}
	sum := sha256.Sum256(body)
	return fmt.Sprintf(`W/"%x"`, sum[:16])
}
