// SPDX-License-Identifier: Apache-2.0

package recording

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/testutil/oidcprovider"
)

// nginxConfig leaves all buffer sizes at their defaults.
const nginxConfig = `daemon off; master_process off; pid %[1]s/pid; error_log stderr; events {}
http {
  access_log off;
  client_body_temp_path %[1]s; proxy_temp_path %[1]s; fastcgi_temp_path %[1]s; uwsgi_temp_path %[1]s; scgi_temp_path %[1]s;
  server { listen %[2]s; location / { proxy_pass %[3]s; proxy_set_header Host $http_host; } }
}`

func startNginx(t *testing.T, address, upstream string) {
	t.Helper()
	if out, err := exec.Command("../../../hack/need.sh", "nginx-light").CombinedOutput(); err != nil {
		t.Fatalf("installing nginx: %v\n%s", err, out)
	}
	dir := t.TempDir()
	config := filepath.Join(dir, "nginx.conf")
	must(t, os.WriteFile(config, fmt.Appendf(nil, nginxConfig, dir, address, upstream), 0o600))
	nginx := exec.Command("/usr/sbin/nginx", "-e", "stderr", "-c", config)
	nginx.Stderr, nginx.SysProcAttr = t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, nginx.Start())
	t.Cleanup(func() {
		nginx.Process.Kill()
		nginx.Wait()
	})
}

func TestManyGroupsSignInBehindNginx(t *testing.T) {
	c := startCluster(t, "--controllers=-*")
	_, err := c.Client().RbacV1().RoleBindings("default").Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "team"}, RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: "cluster-admin"},
		Subjects: []rbacv1.Subject{{Kind: "Group", Name: "oidc:team"}},
	}, metav1.CreateOptions{})
	must(t, err)
	idp := httptest.NewUnstartedServer(nil)
	issuer := "http://" + idp.Listener.Addr().String()
	provider := oidcprovider.New(t, issuer, clock.RealClock{})
	idp.Config.Handler = provider
	idp.Start()
	defer idp.Close()
	t.Setenv("DROVER_OIDC_CLIENT_SECRET", oidcprovider.ClientSecret)
	groups := []string{"team"}
	for range 199 {
		groups = append(groups, string(uuid.NewUUID()))
	}

	for _, kind := range stores {
		t.Run(kind, func(t *testing.T) {
			free, err := net.Listen("tcp", "127.0.0.1:0")
			must(t, err)
			external := "http://" + free.Addr().String()
			s := startServer(t, c, newDatabase(t, kind),
				"--external-url="+external, "--oidc-issuer-url="+issuer, "--oidc-client-id="+oidcprovider.ClientID)
			free.Close()
			startNginx(t, free.Addr().String(), s.url)

			jar, _ := cookiejar.New(nil)
			get := func(target string) (text, location string) {
				response, err := (&http.Client{Jar: jar}).Get(target)
				if err != nil {
					return err.Error(), ""
				}
				defer response.Body.Close()
				body, _ := io.ReadAll(response.Body)
				return fmt.Sprintf("%d %s", response.StatusCode, body), response.Request.URL.String()
			}
			await(t, func() string { text, _ := get(external + "/readyz"); return strings.TrimPrefix(text, "200 ok\n") })
			for want, claims := range map[string]map[string]any{
				`^200 .*"namespaces":\["default"\]`: {"groups": groups},
				`^200 .*left your groups out`: {
					"_claim_names":   map[string]string{"groups": "src1"},
					"_claim_sources": map[string]any{"src1": map[string]string{"endpoint": "https://graph.invalid/getMemberObjects"}},
				},
			} {
				provider.SetUser("grace", claims)
				_, form := get(external + "/auth/login?next=" + url.QueryEscape("/#/runs"))
				page, _ := get(form + "&user=grace")
				if session, _ := get(external + "/api/session"); !regexp.MustCompile(want).MatchString(session) {
					t.Errorf("the sign-in returns %.200s, and the session is %s, want %s", page, session, want)
				}
			}
		})
	}
}
