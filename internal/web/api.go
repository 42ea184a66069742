// SPDX-License-Identifier: Apache-2.0

package web

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/query"
)

const (
	pageSize    = 50
	maxLogLines = 5000
	maxLogBytes = 2 << 20
)

// endpoint returns a value to send as JSON.
type endpoint func(r *http.Request) (any, error)

func (e endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	value, err := e(r)
	if err != nil {
		code := http.StatusBadGateway
		if status, ok := errors.AsType[*apierrors.StatusError](err); ok && status.ErrStatus.Code != 0 {
			code = int(status.ErrStatus.Code)
		}
		http.Error(w, err.Error(), code)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(value) // fails only if the browser has left
}

func (c Config) addAPI(mux *http.ServeMux) {
	for pattern, handler := range map[string]endpoint{
		"GET /api/session":   c.session,
		"GET /api/overview":  func(r *http.Request) (any, error) { return c.Source.Overview(r.Context(), filterOf(r)) },
		"GET /api/runs":      func(r *http.Request) (any, error) { return c.Source.Runs(r.Context(), filterOf(r)) },
		"GET /api/queues":    func(r *http.Request) (any, error) { return c.Source.Queues(r.Context()) },
		"GET /api/detail":    func(r *http.Request) (any, error) { return c.Source.Detail(r.Context(), refOf(r)) },
		"GET /api/schedules": c.schedules,
		"GET /api/logs":      c.logs,
		"POST /api/action":   c.act,
	} {
		mux.Handle(pattern, handler)
	}
}

func filterOf(r *http.Request) query.Filter {
	page, _ := strconv.ParseUint(r.FormValue("page"), 10, 24) // anything else means the first page
	return query.Filter{
		Namespace: r.FormValue("namespace"), Search: r.FormValue("search"), State: query.State(r.FormValue("state")),
		Offset: int(page) * pageSize, Limit: pageSize,
	}
}

func refOf(r *http.Request) query.Ref {
	return query.Ref{Kind: r.FormValue("kind"), Namespace: r.FormValue("namespace"), Name: r.FormValue("name"), UID: r.FormValue("uid")}
}

func (c Config) session(r *http.Request) (any, error) {
	session := map[string]any{"cluster": c.Cluster, "readOnly": c.Act == nil, "pageSize": pageSize}
	var err error
	if problem := c.Ping(r.Context()); problem != nil {
		session["problem"] = "The cluster is unreachable, so this page may be outdated: " + problem.Error()
	} else {
		session["namespaces"], err = c.Source.Namespaces(r.Context())
	}
	return session, err
}

func (c Config) schedules(r *http.Request) (any, error) {
	zone, err := time.LoadLocation(r.FormValue("zone"))
	if err != nil {
		zone = time.Local // the browser names a zone that Go does not know, and usually runs on this machine
	}
	return c.Source.Schedules(r.Context(), filterOf(r), zone)
}

func (c Config) logs(r *http.Request) (any, error) {
	var log tailBuffer
	err := c.Source.Logs(r.Context(), refOf(r), r.FormValue("pod"), r.FormValue("container"), r.FormValue("previous") == "true", maxLogLines, &log)
	return map[string]any{"text": string(log), "truncated": len(log) == maxLogBytes || bytes.Count(log, []byte("\n")) >= maxLogLines}, err
}

// tailBuffer keeps the last maxLogBytes written to it.
type tailBuffer []byte

func (b *tailBuffer) Write(p []byte) (int, error) {
	*b = append(*b, p...)
	*b = (*b)[max(0, len(*b)-maxLogBytes):]
	return len(p), nil
}

func (c Config) act(r *http.Request) (any, error) {
	if c.Act == nil {
		return nil, statusError(http.StatusForbidden, "the dashboard was started with --read-only")
	}
	// The page may be stale: the run may have finished, or another may have taken its name.
	detail, err := c.Source.Detail(r.Context(), refOf(r))
	if err != nil {
		return nil, err
	}
	action := r.FormValue("action")
	if !slices.Contains(detail.Actions, action) {
		return nil, statusError(http.StatusConflict, fmt.Sprintf("cannot %s %s in its current state", action, detail.Name))
	}
	return c.Act(r.Context(), action, detail.Ref)
}

func statusError(code int32, message string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Code: code, Message: message}}
}
