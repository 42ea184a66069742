// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/component-base/metrics/legacyregistry"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/kubeclient/readcache"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/server/auth"
	"github.com/drover-dev/drover/internal/server/history"
	"github.com/drover-dev/drover/internal/web"
)

const (
	requestTimeout = time.Minute
	maxBodyBytes   = 1 << 20
)

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	web.SetSecurityHeaders(w.Header())
	switch path := r.URL.Path; {
	case path == "/livez":
		fmt.Fprintln(w, "ok")
	case !s.isReady():
		http.Error(w, "drover-server is waiting for the API server. Its log has the cause.", http.StatusServiceUnavailable)
	case path == "/readyz": // a failing archive leaves the live runs to show
		fmt.Fprintln(w, "ok")
	case path == "/healthz":
		s.serveHealth(w, r)
	default:
		s.handler.ServeHTTP(w, r)
	}
}

// MetricsHandler serves /metrics without authentication, and the health routes.
func (s *Server) MetricsHandler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", legacyregistry.Handler())
	for _, path := range []string{"/livez", "/readyz", "/healthz"} {
		mux.Handle("GET "+path, s)
	}
	return mux
}

func (s *Server) isReady() bool {
	select {
	case <-s.ready:
		return true
	default:
		return false
	}
}

func (s *Server) serveHealth(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), pingTimeout)
	defer cancel()
	problems := s.Problems()
	if len(problems) == 0 { // a standby replica has none of its own
		if err := s.Archive.Check(ctx); errors.Is(err, archive.ErrNotRecording) {
			problems = []string{err.Error()}
		} else if err != nil { // it can name the database's address and user, and this route is open to anyone
			s.Log.Warn("Could not read the run archive", "err", err)
			problems = []string{"reading the archive fails: the log of drover-server has the cause"}
		}
	}
	if len(problems) > 0 {
		http.Error(w, strings.Join(problems, "\n"), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

// routes returns everything but the health routes. Only the static files and the sign-in are open to anonymous users.
func (s *Server) routes(index *query.Index) (http.Handler, error) {
	cfg := web.Config{
		Source: index, Cluster: s.ClusterName, Ping: s.ping, Warnings: s.warnings,
	}
	if s.NewActor != nil {
		cfg.Act, cfg.Backfill = s.act, s.backfill
	}
	dashboard := web.NewUnguardedHandler(cfg)

	private := http.NewServeMux()
	private.Handle("/", dashboard)
	// These list all namespaces and all PodGroups, and keep those that the user may see.
	for _, pattern := range []string{"GET /api/session", "GET /api/queues"} {
		private.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			dashboard.ServeHTTP(w, r.WithContext(asServer(r.Context())))
		})
	}
	private.HandleFunc("GET /metrics", serveMetrics)
	history.AddRoutes(private, s.source.Archive)

	public := http.NewServeMux()
	public.Handle("/", s.authenticated(private))
	public.Handle("GET /{$}", dashboard)
	public.Handle("GET /assets/", dashboard)
	s.authenticator.AddRoutes(public)
	return s.rejectCrossSite(public)
}

func (s *Server) authenticated(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		identity, err := s.authenticator.Authenticate(w, r.WithContext(ctx))
		if err != nil {
			s.authenticator.Reject(w, err)
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
		if isPoll(r) {
			s.servePoll(w, r.WithContext(readcache.Allow(ctx)), identity, next)
		} else {
			s.newAccess(ctx, identity, r.URL.Query().Get("namespace")).serve(w, r.WithContext(ctx), next)
		}
	})
}

// rejectCrossSite keeps other sites from using a browser's session. Such a site cannot add a header without a CORS preflight, which the
// server never approves. The check of Origin and Sec-Fetch-Site is a second, independent defence.
func (s *Server) rejectCrossSite(next http.Handler) (http.Handler, error) {
	origins := http.NewCrossOriginProtection()
	if u := s.Auth.ExternalURL; u != nil {
		if err := origins.AddTrustedOrigin(u.Scheme + "://" + u.Host); err != nil {
			return nil, err
		}
	}
	return origins.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		safe := r.Method == http.MethodGet || r.Method == http.MethodHead
		if !safe && auth.BearerToken(r) == "" && r.Header.Get("X-Requested-With") == "" {
			if len(r.Cookies()) == 0 && !strings.HasPrefix(r.URL.Path, "/auth/") {
				s.authenticator.Reject(w, auth.ErrUnauthenticated)
				return
			}
			http.Error(w, "The request needs a bearer token or the header X-Requested-With.", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})), nil
}

func serveMetrics(w http.ResponseWriter, r *http.Request) {
	var allowed bool
	a, err := accessOf(r.Context())
	if err == nil {
		allowed, err = a.authorize(r.Context(), authorizer.AttributesRecord{Verb: "get", Path: "/metrics"})
	}
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case !allowed:
		http.Error(w, fmt.Sprintf("user %q cannot get path /metrics", a.User()), http.StatusForbidden)
	default:
		legacyregistry.Handler().ServeHTTP(w, r)
	}
}
