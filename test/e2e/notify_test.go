// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drover-dev/drover/internal/testutil/plane"
)

func TestFailureNotificationSurvivesACrash(t *testing.T) {
	inTurn(t)
	var down atomic.Bool
	accepted, rejected := make(chan string, 100), make(chan string, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			rejected <- string(body)
			return
		}
		accepted <- string(body)
	}))
	defer server.Close()
	p := plane.Start(t, plane.Options{Durable: true})
	run := func(input string, args ...string) {
		t.Helper()
		cmd := plane.Command(t, append([]string{"--data-dir", p.Dir}, args...)...)
		cmd.Stdin = strings.NewReader(input)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("drover %q: %v: %s", args, err, out)
		}
	}
	runJob := func(script string) {
		t.Helper()
		run("apiVersion: batch/v1\nkind: Job\nmetadata: {name: backup, annotations: {drover.dev/notify: ops}}\n"+
			"spec: {backoffLimit: 0, template: {spec: {restartPolicy: Never, containers: [{name: c, image: busybox, command: [sh, -c, '"+script+"']}]}}}",
			"kubectl", "create", "-f", "-")
	}
	expect := func(messages <-chan string, fragments ...string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), outcomeLimit)
		defer cancel()
		select {
		case got := <-messages:
			for _, want := range fragments {
				if !strings.Contains(got, want) {
					t.Fatalf("the message lacks %q: %s", want, got)
				}
			}
		case <-ctx.Done():
			t.Fatalf("no message with %q:\n%s", fragments, p.Output())
		}
	}
	if err := os.WriteFile(filepath.Join(p.Dir, "notify.yaml"), []byte("targets: {ops: {logLines: 5, url: '"+server.URL+"'}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	run("", "notify", "test", "ops")
	expect(accepted, `"event":"test"`)

	down.Store(true)
	runJob("echo disk is full; exit 3")
	expect(rejected, `"event":"failed"`)
	run("", "kubectl", "delete", "job", "backup")
	p.Kill()
	p = plane.Start(t, plane.Options{Durable: true, Dir: p.Dir})
	down.Store(false)
	expect(accepted, "job default/backup failed", "BackoffLimitExceeded", "exited with code 3", "disk is full")
	runJob("true")
	expect(accepted, "job default/backup recovered")
}
