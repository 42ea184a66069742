// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/scheme"
)

// apiServer is a transport that serves lists, watches, pods and logs in a synctest bubble. It has no Volcano CRDs.
type apiServer struct {
	mu        sync.Mutex
	changed   *sync.Cond
	events    []storedEvent // resource version n is events[n-1]
	compacted int
	kubelet
}

type storedEvent struct {
	Type   watch.EventType `json:"type"`
	Object object          `json:"object"`
}

type logKey struct {
	pod     types.UID
	attempt int32
}

func newAPIServer() *apiServer {
	s := &apiServer{kubelet: kubelet{logs: map[logKey]*containerLog{}, requests: map[string]int{}}}
	s.changed = sync.NewCond(&s.mu)
	return s
}

func (s *apiServer) do(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.changed.Broadcast()
}

func (s *apiServer) write(kind watch.EventType, o object) {
	s.do(func() {
		o = o.DeepCopyObject().(object)
		kinds, _, _ := scheme.Scheme.ObjectKinds(o)
		o.GetObjectKind().SetGroupVersionKind(kinds[0])
		o.SetResourceVersion(strconv.Itoa(len(s.events) + 1))
		s.events = append(s.events, storedEvent{kind, o})
	})
}

func resourceOf(o object) string {
	return strings.ToLower(o.GetObjectKind().GroupVersionKind().Kind) + "s"
}

func (s *apiServer) current(resource string) map[string]object {
	objects := map[string]object{}
	for _, e := range s.events {
		if resourceOf(e.Object) != resource {
			continue
		}
		if objects[e.Object.GetName()] = e.Object; e.Type == watch.Deleted {
			delete(objects, e.Object.GetName())
		}
	}
	return objects
}

func respond(body any) *http.Response {
	code := http.StatusOK
	if err, ok := body.(*apierrors.StatusError); ok {
		status := err.Status()
		status.Kind, status.APIVersion = "Status", "v1"
		code, body = int(status.Code), status
	}
	stream, ok := body.(io.ReadCloser)
	if !ok {
		data, _ := json.Marshal(body)
		stream = io.NopCloser(bytes.NewReader(data))
	}
	return &http.Response{StatusCode: code, Header: http.Header{"Content-Type": {"application/json"}}, Body: stream}
}

func (s *apiServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Method != http.MethodGet {
		panic("the recorder must only read")
	}
	notFound := apierrors.NewNotFound(schema.GroupResource{}, "")
	if _, name, ok := strings.Cut(r.URL.Path, "/pods/"); ok {
		name, isLog := strings.CutSuffix(name, "/log")
		pod, ok := s.current("pods")[name].(*corev1.Pod)
		switch {
		case !ok:
			return respond(notFound), nil
		case isLog:
			return s.serveLog(r, pod), nil
		}
		return respond(pod), nil
	}
	resource := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
	next, _ := strconv.Atoi(r.URL.Query().Get("resourceVersion"))
	switch {
	case strings.Contains(r.URL.Path, "volcano"):
		return respond(notFound), nil
	case !r.URL.Query().Has("watch"):
		var items []object
		for _, o := range s.current(resource) {
			items = append(items, o)
		}
		return respond(map[string]any{"metadata": metav1.ListMeta{ResourceVersion: strconv.Itoa(len(s.events))}, "items": items}), nil
	case next < s.compacted:
		return respond(apierrors.NewResourceExpired("too old")), nil
	}
	return s.stream(r, func() (data []byte, _ error) {
		for ; next < len(s.events); next++ {
			if resourceOf(s.events[next].Object) == resource {
				line, _ := json.Marshal(s.events[next])
				data = append(data, line...)
			}
		}
		return data, nil
	}, func() {}), nil
}

// stream responds with the results of more, which is called with the lock held after every change.
func (s *apiServer) stream(r *http.Request, more func() ([]byte, error), closed func()) *http.Response {
	in, out := io.Pipe()
	go func() {
		<-r.Context().Done()
		s.do(func() { out.CloseWithError(r.Context().Err()) })
	}()
	go s.do(func() {
		defer closed()
		for r.Context().Err() == nil {
			data, err := more()
			if len(data) > 0 {
				s.mu.Unlock()
				out.Write(data)
				s.mu.Lock()
			} else if err == nil {
				s.changed.Wait()
			}
			if err != nil {
				out.CloseWithError(err)
				return
			}
		}
	})
	return respond(in)
}
