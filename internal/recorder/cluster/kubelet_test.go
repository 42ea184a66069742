// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// kubelet is the part of apiServer that serves logs. It behaves as the kubelet behind an API server does in test/cluster.
type kubelet struct {
	logs      map[logKey]*containerLog
	logError  error // of requests for logs
	resets    int   // increased to break the open streams between the API server and the client
	cuts      int   // increased to break those between the API server and the kubelet, which ends them normally
	stalled   bool  // open streams deliver nothing
	following int
	requests  map[string]int // by pod
}

type containerLog struct {
	records []record
	current int  // the first record since the last rotation
	exited  bool // before the pod's status shows it
	removed bool
}

// record is a line with its newline, or a part of one.
type record struct {
	at   time.Time
	text string
	lost bool // a stream that is open misses it, because it is written while the file is rotated
}

func (k *kubelet) logOf(key logKey) *containerLog {
	if k.logs[key] == nil {
		k.logs[key] = &containerLog{}
	}
	return k.logs[key]
}

// servedAttempt follows validateContainerLogStatus in the kubelet, whose status can be one restart ahead of the API server's.
func (k *kubelet) servedAttempt(pod *corev1.Pod, previous bool) (logKey, error) {
	status := pod.Status.ContainerStatuses[0]
	key := logKey{pod.UID, status.RestartCount}
	if exit := status.State.Terminated; exit != nil && exit.Reason == "ContainerStatusUnknown" {
		return key, apierrors.NewBadRequest(`container "c" is terminated`)
	}
	if next := (logKey{pod.UID, key.attempt + 1}); k.logs[next] != nil {
		key = next
	}
	if previous && status.State.Waiting == nil {
		key.attempt--
	}
	return key, nil
}

func (s *apiServer) serveLog(r *http.Request, pod *corev1.Pod) *http.Response {
	s.requests[pod.Name]++
	query := r.URL.Query()
	key, err := s.servedAttempt(pod, query.Has("previous"))
	if err = cmp.Or(s.logError, err); err != nil {
		return respond(err)
	}
	log := s.logOf(key)
	if log.removed {
		return respond(io.NopCloser(strings.NewReader("unable to retrieve container logs for containerd://1")))
	}
	since, _ := time.Parse(time.RFC3339, cmp.Or(query.Get("sinceTime"), "1970-01-01T00:00:00Z"))
	next, existing, resets, cuts, isNewLine := log.current, len(log.records), s.resets, s.cuts, true
	if query.Has("tailLines") {
		next = max(next, len(log.records)-1)
	}
	s.following++
	return s.stream(r, func() (data []byte, _ error) {
		switch {
		case s.resets != resets:
			return nil, errors.New("connection reset")
		case s.cuts != cuts:
			return nil, io.EOF
		case s.stalled:
			return nil, nil
		}
		for ; next < len(log.records); next++ {
			rec := log.records[next]
			if !rec.at.Before(since) && (!rec.lost || next < existing) {
				if isNewLine {
					data = fmt.Append(data, rec.at.UTC().Format("2006-01-02T15:04:05.000000000Z "))
				}
				data = append(data, rec.text...)
			}
			isNewLine = strings.HasSuffix(rec.text, "\n")
		}
		if limit, err := strconv.Atoi(query.Get("limitBytes")); err == nil {
			data = data[:min(len(data), limit)]
		}
		now, exists := s.current("pods")[pod.Name].(*corev1.Pod)
		switch {
		case log.removed:
			return append(data, "rpc error: code = NotFound desc = an error occurred when try to find container"...), io.EOF
		case !exists, !query.Has("follow"), log.exited, hasExited(now, attempt{"c", key.attempt}):
			return data, io.EOF
		}
		return data, nil
	}, func() { s.following-- })
}
