// SPDX-License-Identifier: Apache-2.0

package server

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/drover-dev/drover/internal/testutil/oidcprovider"
)

func (f *fixture) testDocumentedPermissions(t *testing.T, run deletedRun) {
	t.Helper()
	token := f.token(t, "default", "documented")
	for _, route := range []string{"GET /api/logs", "GET /api/logs/merged", "GET /api/logs/download"} {
		want(t, f.call(t, route, run, bearer(token)), `(?s)^200 .*private-output`)
	}
	want(t, f.call(t, "GET /api/detail", run, bearer(token)), `^200 .*"attempts":\[{.*"events":\[\]`)
	want(t, plugin(t, f.kubeconfig(t, token), "logs -n team-a "+run.name+" --history-url "+f.url), `(?sm)\A0 .*private-output$`)
}

// nginxConfig leaves all buffer sizes at their defaults.
const nginxConfig = `daemon off; master_process off; pid %[1]s/pid; error_log stderr; events {}
http {
  access_log off;
  client_body_temp_path %[1]s; proxy_temp_path %[1]s; fastcgi_temp_path %[1]s; uwsgi_temp_path %[1]s; scgi_temp_path %[1]s;
  server { listen %[2]s; location / { proxy_pass %[3]s; proxy_set_header Host $http_host; } }
}`

func (f *fixture) testManyGroups(t *testing.T) {
	if out, err := exec.Command("../../hack/need.sh", "nginx-light").CombinedOutput(); err != nil {
		t.Fatalf("installing nginx: %v\n%s", err, out)
	}
	address, dir := "127.0.0.1:"+unusedPort(), t.TempDir()
	external := "http://" + address
	server, _ := f.startServer(t, "--external-url="+external, "--oidc-issuer-url="+f.issuer, "--oidc-client-id="+oidcprovider.ClientID)
	config := filepath.Join(dir, "nginx.conf")
	must(t, os.WriteFile(config, fmt.Appendf(nil, nginxConfig, dir, address, server), 0o600))
	nginx := exec.Command("/usr/sbin/nginx", "-e", "stderr", "-c", config)
	nginx.Stderr, nginx.SysProcAttr = t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, nginx.Start())
	defer nginx.Wait()
	defer nginx.Process.Kill()

	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar}
	get := func(target string) (text, location string) {
		response, err := browser.Get(target)
		if err != nil {
			return err.Error(), ""
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return fmt.Sprintf("%d %s", response.StatusCode, body), response.Request.URL.String()
	}
	eventually(t, "^200", func() string { text, _ := get(external + "/readyz"); return text })
	signIn := func(claims map[string]any) string {
		f.provider.SetUser("grace", claims)
		_, form := get(external + "/auth/login?next=" + url.QueryEscape("/#/runs"))
		page, _ := get(form + "&user=grace")
		want(t, page, "^200 <!doctype")
		session, _ := get(external + "/api/session")
		return session
	}

	var groups []string
	for range 199 {
		groups = append(groups, string(uuid.NewUUID()))
	}
	want(t, signIn(map[string]any{"groups": append(groups, "team-a")}), `^200 .*"namespaces":\["team-a"\]`)
	want(t, signIn(map[string]any{
		"_claim_names":   map[string]string{"groups": "src1"},
		"_claim_sources": map[string]any{"src1": map[string]string{"endpoint": "https://graph.invalid/getMemberObjects"}},
	}), `^200 .*left your groups out`)
}
