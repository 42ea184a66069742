// SPDX-License-Identifier: Apache-2.0

package web

import (
	"mime"
	"net/http"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/query"
)

const (
	maxLogLines = 5000
	maxLogBytes = 2 << 20
)

func logOptionsOf(r *http.Request) corev1.PodLogOptions {
	return corev1.PodLogOptions{
		Container: r.FormValue("container"), Previous: r.FormValue("previous") == "true", Timestamps: r.FormValue("timestamps") == "true",
	}
}

// containerLog is the end of one container's log.
type containerLog struct {
	Text      string `json:"text"`
	Truncated bool   `json:"truncated"`
}

func (c Config) logs(r *http.Request) (*containerLog, error) {
	if err := permissionsOf(r).requireLogs(r.Context(), refOf(r)); err != nil {
		return nil, err
	}
	log, options := query.TailBuffer{Limit: maxLogBytes}, logOptionsOf(r)
	options.TailLines = new(int64(maxLogLines))
	err := c.Source.LogsWith(r.Context(), refOf(r), r.FormValue("pod"), options, &log)
	text := log.String()
	return &containerLog{Text: text, Truncated: log.Truncated || strings.Count(text, "\n") >= maxLogLines}, err
}

func (c Config) mergedLogs(r *http.Request) (*query.MergedLog, error) {
	if err := permissionsOf(r).requireLogs(r.Context(), refOf(r)); err != nil {
		return nil, err
	}
	return c.Source.MergedLogs(r.Context(), refOf(r), maxLogLines)
}

// downloadLog streams the whole log of one container.
func (c Config) downloadLog(w http.ResponseWriter, r *http.Request) {
	if err := permissionsOf(r).requireLogs(r.Context(), refOf(r)); err != nil {
		sendError(w, err)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": r.FormValue("pod") + ".log"}))
	body := &responseBody{w: w}
	switch err := c.Source.LogsWith(r.Context(), refOf(r), r.FormValue("pod"), logOptionsOf(r), body); {
	case err == nil:
	case body.started:
		panic(http.ErrAbortHandler) // a partial log must not arrive as a complete one
	default:
		w.Header().Del("Content-Disposition")
		sendError(w, err)
	}
}

// responseBody records whether the status code has been sent.
type responseBody struct {
	w       http.ResponseWriter
	started bool
}

func (b *responseBody) Write(p []byte) (int, error) {
	b.started = true
	return b.w.Write(p)
}
