// SPDX-License-Identifier: Apache-2.0

package history

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/query"
)

var _ query.Archive = (*Client)(nil)

// fakeArchive has runs with the IDs from 1 to runs, and logs that fail with err.
type fakeArchive struct {
	query.Archive
	runs int64
	err  error
}

func (a fakeArchive) Runs(_ context.Context, f archive.Filter) (runs []archive.Run, err error) {
	for id := a.runs; id > 0 && len(runs) < f.Limit; id-- {
		if f.After == (archive.Cursor{}) || id < f.After.ID {
			runs = append(runs, archive.Run{Cursor: archive.Cursor{Start: 1, ID: id}})
		}
	}
	return runs, nil
}

func (a fakeArchive) Log(_ context.Context, pod *corev1.Pod, _ string, _ bool, _ podlogs.Options, out io.Writer) error {
	fmt.Fprintf(out, "\xff env=%v", pod.Spec.Containers[0].Env)
	return a.err
}

func serve(t *testing.T, a query.Archive) *Client {
	t.Helper()
	mux := http.NewServeMux()
	AddRoutes(mux, a)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	client, err := ForURL(server.URL, &rest.Config{}, "token")
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func TestRunsSpanPages(t *testing.T) {
	const all = maxPageSize + 2
	client := serve(t, fakeArchive{runs: all})
	for limit, want := range map[int]int{0: all, 3: 3, maxPageSize: maxPageSize, all - 1: all - 1, all + 1: all} {
		runs, err := client.Runs(t.Context(), archive.Filter{Limit: limit})
		if err != nil || len(runs) != want || runs[want-1].Cursor.ID != int64(all-want+1) {
			t.Errorf("limit %d: %d runs, want %d; error %v", limit, len(runs), want, err)
		}
	}
}

func TestLogKeepsItsBytesAndErrors(t *testing.T) {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: "pod", UID: "uid"},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Env: []corev1.EnvVar{{Name: "PASSWORD"}}}}},
	}
	var out strings.Builder
	if err := serve(t, fakeArchive{}).Log(t.Context(), pod, "main", false, podlogs.Options{}, &out); err != nil || out.String() != "\xff env=[]" {
		t.Errorf("log %q, error %v", out.String(), err)
	}
	for _, sentinel := range []error{archive.ErrNotFound, archive.ErrLogLost, archive.ErrLogUnavailable} {
		want := fmt.Errorf("%w: the reason", sentinel)
		err := serve(t, fakeArchive{err: want}).Log(t.Context(), pod, "main", false, podlogs.Options{}, io.Discard)
		if !errors.Is(err, sentinel) || err.Error() != want.Error() {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	pod.Name = "../other"
	if err := serve(t, fakeArchive{}).Log(t.Context(), pod, "main", false, podlogs.Options{}, io.Discard); err == nil {
		t.Error("a path is accepted as the name of a pod")
	}
}

// requestLog is a server that records the path and credentials of each request.
type requestLog struct {
	mu       sync.Mutex
	requests []string
}

func (l *requestLog) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.requests = append(l.requests, fmt.Sprintf("%s|%s|%s", r.URL.Path, r.Header.Get("Authorization"), r.Header.Get(AuthorizationHeader)))
	if strings.HasPrefix(r.URL.Path, "/moved") {
		http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
		return
	}
	fmt.Fprint(w, "{}")
}

func TestCredentialsGoOnlyWhereTheAdministratorSays(t *testing.T) {
	const proxied = "/api/v1/namespaces/system/services/https:drover:https/proxy" + Path + "check"
	const service = "system/https:drover:https"
	plugin := filepath.Join(t.TempDir(), "credential.json")
	os.WriteFile(plugin, []byte(`{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": "exec"}}`), 0o600)
	exec := &clientcmdapi.ExecConfig{Command: "cat", Args: []string{plugin}, APIVersion: "client.authentication.k8s.io/v1", InteractiveMode: "Never"}
	bearer := rest.Config{BearerToken: "mine"}

	for name, tc := range map[string]struct {
		namespace, service, url string // of the ConfigMap; a url that starts with / is on the test server
		config                  rest.Config
		token                   string
		wantErr                 string
		want                    []string
	}{
		"a token passes through the proxy":  {service: service, config: bearer, want: []string{proxied + "|Bearer mine|Bearer mine"}},
		"so does that of a plugin":          {service: service, config: rest.Config{ExecProvider: exec}, want: []string{proxied + "|Bearer exec|Bearer exec"}},
		"a given token replaces it":         {service: service, config: bearer, token: "given", want: []string{proxied + "|Bearer mine|Bearer given"}},
		"a URL gets it directly":            {url: "/", config: bearer, want: []string{Path + "check|Bearer mine|"}},
		"a tenant's ConfigMap is ignored":   {namespace: "drover-system", url: "/", config: bearer, wantErr: "no server"},
		"a password is never sent":          {url: "/", config: rest.Config{Username: "a", Password: "b"}, wantErr: ErrNoToken.Error()},
		"no token means no request":         {service: service, wantErr: ErrNoToken.Error()},
		"a redirect is not followed":        {url: "/moved", config: bearer, wantErr: "307", want: []string{"/moved" + Path + "check|Bearer mine|"}},
		"plain HTTP is only for loopback":   {url: "http://drover.test", config: bearer, wantErr: "unencrypted"},
		"a Service name cannot hold a path": {service: "system/../../pods/a", config: bearer, wantErr: "NAMESPACE/SCHEME:NAME:PORT"},
	} {
		t.Run(name, func(t *testing.T) {
			var log requestLog
			server := httptest.NewServer(&log)
			defer server.Close()
			cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespacePublic, Name: ConfigMapName}}
			if tc.namespace != "" {
				cm.Namespace = tc.namespace
			}
			if strings.HasPrefix(tc.url, "/") {
				tc.url = server.URL + tc.url
			}
			cm.Data, tc.config.Host = map[string]string{"service": tc.service, "url": tc.url}, server.URL
			client, err := Discover(t.Context(), fake.NewClientset(cm), &tc.config, tc.token)
			if err == nil && client == nil {
				err = errors.New("no server")
			} else if err == nil && tc.wantErr != "unencrypted" { // that address must never be dialed
				err = client.Check(t.Context())
			}
			if (err != nil) != (tc.wantErr != "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
				t.Errorf("got %v, want %q", err, tc.wantErr)
			}
			log.mu.Lock()
			defer log.mu.Unlock()
			if diff := cmp.Diff(tc.want, log.requests); diff != "" {
				t.Errorf("requests (-want +got):\n%s", diff)
			}
		})
	}
}

func TestServerThatIgnoresLabelsAndOrdersIsNotBelieved(t *testing.T) {
	released := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"runs":[{}]}`) }))
	defer released.Close()
	old, err := ForURL(released.URL, &rest.Config{}, "token")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range []archive.Filter{{Labels: "team=data"}, {Order: archive.Longest}} {
		if _, err := old.Runs(t.Context(), f); !errors.Is(err, archive.ErrUnsupported) {
			t.Errorf("%+v from a released server: %v", f, err)
		}
		if runs, err := serve(t, fakeArchive{runs: 1}).Runs(t.Context(), f); len(runs) != 1 || err != nil {
			t.Errorf("%+v: %d runs, %v", f, len(runs), err)
		}
	}
}
