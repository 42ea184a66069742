// SPDX-License-Identifier: Apache-2.0

// Package server tests the access control of bin/drover-server, which has the roles of the manifests, against a real API server.
package server

import (
	"context"
	"crypto"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/client-go/util/keyutil"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/testutil/oidcprovider"
	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

type fixture struct {
	*testcluster.Cluster
	kube     kubernetes.Interface
	provider *oidcprovider.Provider
	issuer   string
	url      string // of the server
	dataDir  string // of the server
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually waits until the result of get matches the pattern, and returns the match and its groups.
func eventually(t *testing.T, pattern string, get func() string) (match []string) {
	t.Helper()
	var last string
	err := wait.PollUntilContextTimeout(t.Context(), 100*time.Millisecond, 3*time.Minute, true, func(context.Context) (bool, error) {
		last = get()
		match = regexp.MustCompile(pattern).FindStringSubmatch(last)
		return match != nil, nil
	})
	if err != nil {
		t.Fatalf("%q never matches; the last result is:\n%s", pattern, last)
	}
	return match
}

func want(t *testing.T, got, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(got) {
		t.Errorf("%q does not match:\n%s", pattern, got)
	}
}

func newFixture(t *testing.T, c *testcluster.Cluster) *fixture {
	t.Helper()
	idp := httptest.NewUnstartedServer(nil)
	f := &fixture{Cluster: c, kube: c.Client(), dataDir: t.TempDir(), issuer: "http://" + idp.Listener.Addr().String()}
	f.provider = oidcprovider.New(t, f.issuer, clock.RealClock{})
	idp.Config.Handler = f.provider
	idp.Start()
	t.Cleanup(idp.Close)
	const component = "../../deploy/components/server/"
	f.admin(t, "kubectl", "apply", "-f", "testdata/tenants.yaml", "-f", component+"rbac.yaml", "-f", component+"discovery.yaml",
		"-f", "testdata/workloads.yaml")
	return f
}

func (f *fixture) admin(t *testing.T, args ...string) {
	t.Helper()
	if out, err := testcluster.Command(t, append([]string{"--data-dir", f.Dir}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("drover %s: %v\n%s", args, err, out)
	}
}

// startServer returns the URL of a server that runs until the test finishes, and a function that stops it earlier.
func (f *fixture) startServer(t *testing.T, args ...string) (url string, stop func()) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	defer log.Close()
	output := func() string { text, _ := os.ReadFile(log.Name()); return string(text) }
	kubeconfig := f.kubeconfig(t, f.token(t, "drover-system", "drover-server"))
	defaults := []string{"--listen=127.0.0.1:0", "--data-dir=" + t.TempDir(), "--kubeconfig=" + kubeconfig}
	cmd := exec.Command(testcluster.Binary(t)+"-server", append(defaults, args...)...)
	cmd.Env = []string{"DROVER_OIDC_CLIENT_SECRET=" + oidcprovider.ClientSecret}
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	stop = func() {
		if cmd.ProcessState == nil {
			cmd.Process.Signal(syscall.SIGTERM)
			if err := cmd.Wait(); err != nil || t.Failed() {
				t.Errorf("drover-server exited with %v:\n%s", err, output())
			}
		}
	}
	t.Cleanup(stop)
	url = eventually(t, `msg=Listening url=(\S+)\n`, output)[1]
	eventually(t, "^200", func() string { return send(t, "GET", url+"/healthz", "", nil) })
	return url, stop
}

func (f *fixture) token(t *testing.T, namespace, account string) string {
	t.Helper()
	request, err := f.kube.CoreV1().ServiceAccounts(namespace).CreateToken(t.Context(), account, &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
	must(t, err)
	return request.Status.Token
}

// withExpiry signs a ServiceAccount token again, because the API server issues none for less than ten minutes.
func (f *fixture) withExpiry(t *testing.T, token string, expiry time.Time) string {
	t.Helper()
	var header, claims map[string]any
	for i, part := range []*map[string]any{&header, &claims} {
		text, err := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[i])
		must(t, err)
		must(t, json.Unmarshal(text, part))
	}
	claims["exp"] = expiry.Unix()
	payload, err := json.Marshal(claims)
	must(t, err)
	key, err := keyutil.PrivateKeyFromFile(filepath.Join(f.Dir, "pki", "service-account.key"))
	must(t, err)
	return oidctest.SignIDToken(crypto.PrivateKey(key), header["kid"].(string), header["alg"].(string), string(payload))
}

func (f *fixture) kubeconfig(t *testing.T, token string) string {
	t.Helper()
	config, err := clientcmd.LoadFromFile(f.Kubeconfig)
	must(t, err)
	for name := range config.AuthInfos {
		config.AuthInfos[name] = &clientcmdapi.AuthInfo{Token: token}
	}
	path := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, clientcmd.WriteToFile(*config, path))
	return path
}

// plugin returns the exit code and output of kubectl drover.
func plugin(t *testing.T, kubeconfig, args string, env ...string) string {
	t.Helper()
	cmd := exec.Command(filepath.Join(filepath.Dir(testcluster.Binary(t)), "kubectl-drover"), strings.Fields(args)...)
	cmd.Env = append(env, "KUBECONFIG="+kubeconfig, "HOME="+t.TempDir())
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d %s", cmd.ProcessState.ExitCode(), out)
}

func bearer(token string) http.Header { return http.Header{"Authorization": {"Bearer " + token}} }

// send returns the status code and body of the response, followed by its cookie.
func send(t *testing.T, method, url, body string, header http.Header) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	must(t, err)
	if header != nil {
		r.Header = header
	}
	response, err := http.DefaultClient.Do(r)
	must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(t, err)
	cookie, _, _ := strings.Cut(response.Header.Get("Set-Cookie"), ";")
	return fmt.Sprintf("%d %s%s", response.StatusCode, text, cookie)
}
