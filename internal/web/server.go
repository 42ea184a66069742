// SPDX-License-Identifier: Apache-2.0

// Package web serves the dashboard: embedded static assets, and a JSON API over package query. The API is private to the assets.
//
// The assets are plain JavaScript modules with checked JSDoc types, so building Drover needs no Node.js. Start reading at NewHandler.
package web

import (
	"context"
	"embed"
	"io"
	"net/http"
	"time"

	"github.com/drover-dev/drover/internal/query"
)

//go:embed assets
var assets embed.FS

// Source provides the data that the dashboard shows.
type Source interface {
	Overview(ctx context.Context, f query.Filter) (*query.Overview, error)
	Runs(ctx context.Context, f query.Filter) (*query.RunList, error)
	Schedules(ctx context.Context, f query.Filter, zone *time.Location) (*query.ScheduleList, error)
	Detail(ctx context.Context, ref query.Ref) (*query.Detail, error)
	Queues(ctx context.Context) ([]query.Queue, error)
	Namespaces(ctx context.Context) ([]string, error)
	Logs(ctx context.Context, ref query.Ref, pod, container string, previous bool, tail int64, w io.Writer) error
}

// Config configures the dashboard.
type Config struct {
	Source Source
	// Token authenticates requests. It must not be empty.
	Token string
	// Cluster names the cluster in the page header.
	Cluster string
	// Ping returns an error while the cluster is unreachable, when Source may be stale.
	Ping func(ctx context.Context) error
	// Act performs one of query.Detail.Actions and returns a message for the user. nil makes the dashboard read-only.
	Act func(ctx context.Context, action string, ref query.Ref) (string, error)
}

// NewHandler returns the dashboard. It serves only requests for a loopback host name.
func NewHandler(cfg Config) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, assets, "assets/index.html") })
	mux.Handle("GET /assets/", http.FileServerFS(assets))
	cfg.addAPI(mux)
	return guard(cfg.Token, mux)
}
