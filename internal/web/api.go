// SPDX-License-Identifier: Apache-2.0

package web

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/query"
)

const (
	pageSize = 50
	// pipelineColumns is how many scheduled times the grid of a pipeline shows.
	pipelineColumns = 14
	maxTimeline     = 31 * 24 * time.Hour
)

// APIRoutes returns the method and path of each route of the API, such as "GET /api/runs".
func APIRoutes() []string { return slices.Sorted(maps.Keys(Config{}.routes())) }

func (c Config) routes() map[string]http.Handler {
	return map[string]http.Handler{
		"GET /api/session":       jsonEndpoint(c.session),
		"GET /api/overview":      jsonEndpoint(c.overview),
		"GET /api/runs":          jsonEndpoint(c.runs),
		"GET /api/schedules":     jsonEndpoint(c.schedules),
		"GET /api/queues":        jsonEndpoint(c.queues),
		"GET /api/detail":        jsonEndpoint(c.detail),
		"GET /api/pipeline":      jsonEndpoint(c.pipeline),
		"GET /api/logs":          jsonEndpoint(c.logs),
		"GET /api/logs/merged":   jsonEndpoint(c.mergedLogs),
		"GET /api/logs/download": http.HandlerFunc(c.downloadLog),
		"POST /api/action":       jsonEndpoint(c.act),
		"POST /api/backfill":     jsonEndpoint(c.backfill),
	}
}

func (c Config) addAPI(mux *http.ServeMux) {
	for pattern, handler := range c.routes() {
		mux.Handle(pattern, handler)
	}
}

// Responses returns the type of the JSON response of each route that has one, by its path below /api/. The dashboard's types.d.ts is
// generated from it.
//
//go:generate go run ../../hack/webtypes
func Responses() map[string]reflect.Type {
	responses := map[string]reflect.Type{}
	for pattern, handler := range (Config{}).routes() {
		if e, ok := handler.(endpoint); ok {
			_, path, _ := strings.Cut(pattern, " /api/")
			responses[path] = e.response
		}
	}
	return responses
}

// endpoint sends a value as JSON.
type endpoint struct {
	response reflect.Type
	get      func(r *http.Request) (any, error)
}

func jsonEndpoint[T any](get func(r *http.Request) (T, error)) endpoint {
	return endpoint{reflect.TypeFor[T](), func(r *http.Request) (any, error) { return get(r) }}
}

func (e endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	value, err := e.get(r)
	if err != nil {
		sendError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(value) // fails only if the browser has left
}

func sendError(w http.ResponseWriter, err error) {
	code := http.StatusBadGateway
	if status, ok := errors.AsType[*apierrors.StatusError](err); ok && status.ErrStatus.Code != 0 {
		code = int(status.ErrStatus.Code)
	} else if errors.Is(err, archive.ErrLogUnavailable) {
		code = http.StatusGone
	}
	http.Error(w, err.Error(), code)
}

func statusError(code int32, format string, args ...any) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Code: code, Message: fmt.Sprintf(format, args...)}}
}

// filterOf returns the filter of a list, limited to what the user may read.
func filterOf(r *http.Request) (query.Filter, error) {
	page, _ := strconv.ParseUint(r.FormValue("page"), 10, 24) // anything else means the first page
	offset, _ := strconv.ParseUint(r.FormValue("offset"), 10, 30)
	f := query.Filter{
		Namespace: r.FormValue("namespace"), Search: r.FormValue("search"), State: query.State(r.FormValue("state")),
		Sort: query.Order(r.FormValue("sort")), Cursor: r.FormValue("cursor"), Limit: pageSize,
	}
	if status := r.FormValue("status"); status != "" {
		f.State, f.ByShownState = query.State(status), true
	}
	if f.Cursor == "" {
		f.Offset = int(page)*pageSize + int(offset)
	}
	return permissionsOf(r).restrict(r.Context(), f)
}

func refOf(r *http.Request) query.Ref {
	return query.Ref{Kind: r.FormValue("kind"), Namespace: r.FormValue("namespace"), Name: r.FormValue("name"), UID: r.FormValue("uid")}
}

// periodOf returns the parameters "from" and "to". A missing one is the zero time.
func periodOf(r *http.Request) (from, to time.Time, err error) {
	parse := func(name string) (t time.Time) {
		if value := r.FormValue(name); value != "" && t.UnmarshalText([]byte(value)) != nil {
			err = statusError(http.StatusBadRequest, "%s=%q is not a time: use RFC 3339, such as 2026-03-29T02:30:00Z", name, value)
		}
		return t
	}
	from, to = parse("from"), parse("to")
	if err == nil && !to.IsZero() && to.Before(from) {
		err = statusError(http.StatusBadRequest, `"to" must not be before "from"`)
	}
	return from, to, err
}

// session is what every page needs to know.
type session struct {
	Cluster  string `json:"cluster"`
	User     string `json:"user"`
	ReadOnly bool   `json:"readOnly"`
	PageSize int    `json:"pageSize"`
	// Problem says why the remaining fields are unknown.
	Problem    string   `json:"problem,omitempty"`
	Namespaces []string `json:"namespaces,omitzero"`
	Warnings   []string `json:"warnings,omitzero"`
	Archive    *bool    `json:"archive,omitempty"`
}

func (c Config) session(r *http.Request) (*session, error) {
	ctx, p := r.Context(), permissionsOf(r)
	s := &session{Cluster: c.Cluster, ReadOnly: c.Act == nil, PageSize: pageSize, User: p.User()}
	if problem := c.Ping(ctx); problem != nil {
		s.Problem = "The cluster is unreachable, so this page may be outdated: " + problem.Error()
		return s, nil //nolint:nilerr // the page shows the problem
	}
	f, err := p.restrict(ctx, query.Filter{})
	if err != nil {
		return nil, err
	}
	namespaces, err := c.Source.Namespaces(ctx)
	if f.Namespaces != nil {
		namespaces = slices.DeleteFunc(namespaces, func(name string) bool { return !slices.Contains(f.Namespaces, name) })
	}
	health := c.Source.Health(ctx, f)
	if c.Warnings != nil {
		health.Warnings = append(health.Warnings, c.Warnings(ctx)...)
	}
	s.Namespaces, s.Warnings, s.Archive = namespaces, health.Warnings, &health.Archive
	return s, err
}

func (c Config) overview(r *http.Request) (*query.Overview, error) {
	f, err := filterOf(r)
	if err != nil {
		return nil, err
	}
	if f.Since, f.Until, err = periodOf(r); err != nil {
		return nil, err
	}
	if f.Since.IsZero() != f.Until.IsZero() || f.Until.Sub(f.Since) > maxTimeline {
		return nil, statusError(http.StatusBadRequest, `the timeline needs both "from" and "to", at most 31 days apart`)
	}
	return c.Source.Overview(r.Context(), f)
}

func (c Config) runs(r *http.Request) (*query.RunList, error) {
	f, err := filterOf(r)
	if err != nil {
		return nil, err
	}
	if f.Since, f.Until, err = periodOf(r); err != nil {
		return nil, err
	}
	f.Labels, f.RunOrder = r.FormValue("labels"), archive.ParseOrder(r.FormValue("sort"))
	return c.Source.Runs(r.Context(), f)
}

func (c Config) schedules(r *http.Request) (*query.ScheduleList, error) {
	zone, err := time.LoadLocation(r.FormValue("zone"))
	if err != nil {
		zone = time.Local // the browser names a zone that Go does not know, and usually runs on this machine
	}
	f, err := filterOf(r)
	if err != nil {
		return nil, err
	}
	list, err := c.Source.Schedules(r.Context(), f, zone)
	if err != nil {
		return nil, err
	}
	for i := range list.Schedules {
		s := &list.Schedules[i]
		s.Actions = c.offered(r, s.Actions, s.Ref, false)
	}
	return list, nil
}

func (c Config) queues(r *http.Request) ([]query.Queue, error) {
	ctx, p := r.Context(), permissionsOf(r)
	f, err := p.restrict(ctx, query.Filter{})
	if err != nil {
		return nil, err
	}
	if allowed, err := p.Can(ctx, queuesResource.attributes("list", "", "")); !allowed || err != nil {
		return []query.Queue{}, err
	}
	return c.Source.Queues(ctx, f)
}

func (c Config) detail(r *http.Request) (*query.Detail, error) {
	ctx, p, ref := r.Context(), permissionsOf(r), refOf(r)
	if err := p.requireRead(ctx, ref); err != nil {
		return nil, err
	}
	d, err := c.Source.Detail(ctx, ref)
	if err != nil {
		return nil, err
	}
	if d.Actions = c.offered(r, d.Actions, d.Ref, d.Completions > 0); d.Schedule != nil {
		d.Schedule.Actions = d.Actions
	}
	if err := p.require(ctx, podsResource.attributes("list", ref.Namespace, "")); err != nil {
		d.Attempts, d.AllAttempts, d.Explanation = []query.Attempt{}, 0, fmt.Sprintf("No explanation is available: %v\n", err)
		if d.Diagnosis != nil {
			d.Diagnosis.Message = ""
		}
	}
	if p.require(ctx, eventsResource.attributes("list", ref.Namespace, "")) != nil {
		d.Events, d.AllEvents = []query.Event{}, 0
	}
	return d, nil
}

func (c Config) pipeline(r *http.Request) (*query.Pipeline, error) {
	pipeline, err := c.readPipeline(r)
	if err != nil {
		return nil, err
	}
	for i := range pipeline.Steps {
		s := &pipeline.Steps[i]
		s.Actions = c.offered(r, s.Actions, s.Ref, false)
	}
	return pipeline, nil
}

func (c Config) readPipeline(r *http.Request) (*query.Pipeline, error) {
	if err := permissionsOf(r).requireRead(r.Context(), refOf(r)); err != nil {
		return nil, err
	}
	f, err := filterOf(r)
	if err != nil {
		return nil, err
	}
	if _, f.Until, err = periodOf(r); err != nil {
		return nil, err
	}
	f.Limit = pipelineColumns
	return c.Source.Pipeline(r.Context(), refOf(r), f)
}
