// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/server/history"
	"github.com/drover-dev/drover/internal/server/sessions"
	"github.com/drover-dev/drover/internal/testutil/oidcprovider"
)

const rejected = "401 The token or session is missing, invalid or expired."

// fixture is an Authenticator between an API server, an OIDC provider and a browser. Its route /user prints the user.
type fixture struct {
	t        *testing.T
	url      string
	config   Config
	clock    *clocktesting.FakeClock
	provider *oidcprovider.Provider
	browser  *http.Client
	current  atomic.Pointer[http.ServeMux]
	revoked  atomic.Bool
	store    *flakyStore
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{t: t, clock: clocktesting.NewFakeClock(time.Now())}
	api := httptest.NewServer(http.HandlerFunc(f.reviewToken))
	t.Cleanup(api.Close)
	idp := httptest.NewUnstartedServer(nil)
	f.provider = oidcprovider.New(t, "http://"+idp.Listener.Addr().String(), f.clock)
	idp.Config.Handler = f.provider
	idp.Start()
	t.Cleanup(idp.Close)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { f.current.Load().ServeHTTP(w, r) }))
	t.Cleanup(server.Close)

	f.url = server.URL
	external, _ := url.Parse(f.url)
	client := kubernetes.NewForConfigOrDie(&rest.Config{Host: api.URL, QPS: -1, ContentConfig: rest.ContentConfig{ContentType: "application/json"}})
	table, err := sessions.SQLite(t.TempDir(), f.clock)
	must(t, err)
	t.Cleanup(func() { table.Close() })
	f.store = &flakyStore{Store: table}
	f.config = Config{
		Reviews: client.AuthenticationV1(), SessionKey: make([]byte, MinKeyLength), ExternalURL: external, Clock: f.clock,
		Store: f.store, Log: slog.New(slog.DiscardHandler), OIDC: OIDCConfig{
			IssuerURL: idp.URL, ClientID: oidcprovider.ClientID, ClientSecret: oidcprovider.ClientSecret,
			UsernameClaim: "sub", UsernamePrefix: "oidc:", GroupsClaim: "groups", GroupsPrefix: "oidc:",
		},
	}
	f.restart()
	f.provider.SetUser("ada", map[string]any{"groups": []string{"team"}})
	jar, _ := cookiejar.New(nil)
	f.browser = &http.Client{Jar: jar, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return f
}

func (f *fixture) reviewToken(w http.ResponseWriter, r *http.Request) {
	var review authenticationv1.TokenReview
	json.NewDecoder(r.Body).Decode(&review)
	switch token := review.Spec.Token; {
	case token == "outage":
		http.Error(w, "no permission", http.StatusForbidden)
		return
	case strings.HasPrefix(token, "valid") && !f.revoked.Load():
		review.Status = authenticationv1.TokenReviewStatus{Authenticated: true, User: authenticationv1.UserInfo{Username: "robot"}}
	default:
		review.Status.Error = "token has expired"
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(review)
}

func (f *fixture) restart() {
	a, err := New(f.config)
	must(f.t, err)
	mux := http.NewServeMux()
	a.AddRoutes(mux)
	mux.HandleFunc("/user", func(w http.ResponseWriter, r *http.Request) {
		if id, err := a.Authenticate(w, r); err != nil {
			a.Reject(w, err)
		} else {
			fmt.Fprintf(w, "%s %v token=%t", id.GetName(), id.GetGroups(), id.Token != "")
			if id.GroupsOmitted {
				fmt.Fprint(w, " groups omitted")
			}
		}
	})
	f.current.Store(mux)
}

// send returns the status code, and the target of a redirect or else the body.
func (f *fixture) send(client *http.Client, method, target, body string, header ...string) string {
	if strings.HasPrefix(target, "/") {
		target = f.url + target
	}
	r, _ := http.NewRequest(method, target, strings.NewReader(body))
	if header != nil {
		r.Header.Set(header[0], header[1])
	}
	response, err := client.Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	if location := response.Header.Get("Location"); location != "" {
		return location
	}
	return strings.TrimSpace(fmt.Sprintf("%d %s", response.StatusCode, text))
}

func (f *fixture) get(target string) string { return f.send(f.browser, http.MethodGet, target, "") }

// callback starts a login and returns the URL that the provider sends the browser to.
func (f *fixture) callback(user, next string) string {
	return f.get(f.get("/auth/login?next="+url.QueryEscape(next)) + "&user=" + user)
}

func (f *fixture) want(got, want string) {
	f.t.Helper()
	if got != want {
		f.t.Errorf("got %q, want %q", got, want)
	}
}

func (f *fixture) wantLoginError(got, want string) {
	f.t.Helper()
	if !strings.HasPrefix(got, "/#/login?error=") || !strings.Contains(got, url.QueryEscape(want)) {
		f.t.Errorf("redirected to %q, want the login page with %q", got, want)
	}
	f.want(f.get("/user"), rejected)
}

func TestBearerTokens(t *testing.T) {
	f := newFixture(t)
	stranger := oidcprovider.New(t, f.config.OIDC.IssuerURL, f.clock)
	for name, tc := range map[string]struct{ token, want string }{
		"the API server accepts it":        {"valid", "200 robot [] token=true"},
		"the API server rejects it":        {"expired", rejected},
		"the review fails":                 {"outage", "503 The credentials cannot be checked now. The log of drover-server has the cause."},
		"an ID token":                      {f.provider.IDToken("ada", map[string]any{"groups": "team"}), "200 oidc:ada [oidc:team system:authenticated] token=false"},
		"an expired ID token":              {f.provider.IDToken("ada", map[string]any{"exp": f.clock.Now().Unix() - 1}), rejected},
		"an ID token of another client":    {f.provider.IDToken("ada", map[string]any{"aud": "other"}), rejected},
		"an ID token of another issuer":    {f.provider.IDToken("ada", map[string]any{"iss": f.url}), rejected},
		"an ID token with a bad signature": {stranger.IDToken("ada", nil), rejected},
	} {
		for _, header := range []string{"Authorization", history.AuthorizationHeader} {
			if got := f.send(f.browser, http.MethodGet, "/user", "", header, "Bearer "+tc.token); got != tc.want {
				t.Errorf("%s, in %s: got %q, want %q", name, header, got, tc.want)
			}
		}
	}
}

func TestPastedToken(t *testing.T) {
	f := newFixture(t)
	signIn := func(token string) string {
		return f.send(f.browser, http.MethodPost, "/auth/token", fmt.Sprintf(`{"token": %q}`, token))
	}
	f.want(signIn("expired"), rejected)
	f.want(signIn(""), rejected)
	f.want(signIn("valid"+strings.Repeat("x", 20000)), "204")
	f.want(f.get("/user"), "200 robot [] token=true")
	f.want(f.send(f.browser, http.MethodPost, "/auth/logout", ""), "204")
	f.store.down.Store(true)
	f.want(signIn("valid"+strings.Repeat("x", 20000)), "400 "+errCookieTooLarge.Error())
	f.want(f.get("/user"), rejected)
	for _, token := range []string{"valid" + strings.Repeat("x", 8000), " Bearer valid\n"} { // three cookies, then one
		f.want(signIn(token), "204")
		f.want(f.get("/user"), "200 robot [] token=true")
	}
	f.revoked.Store(true)
	f.want(f.get("/user"), rejected)
	f.revoked.Store(false)
	f.want(f.send(f.browser, http.MethodPost, "/auth/logout", ""), "204")
	f.want(f.get("/user"), rejected)
}

func TestOIDCSessionFollowsTheProvider(t *testing.T) {
	f := newFixture(t)
	f.want(f.get(f.callback("ada", "/#/runs?search=a")), "/#/runs?search=a")
	f.restart()
	f.provider.SetUser("ada", map[string]any{"groups": []string{"other"}})
	f.want(f.get("/user"), "200 oidc:ada [oidc:team system:authenticated] token=false")

	f.clock.Step(oidcprovider.TokenLifetime)
	var requests sync.WaitGroup
	for range 5 { // the refresh token works only once
		requests.Go(func() { f.want(f.get("/user"), "200 oidc:ada [oidc:other system:authenticated] token=false") })
	}
	requests.Wait()

	f.provider.SetUser("ada", nil)
	f.clock.Step(oidcprovider.TokenLifetime)
	f.want(f.get("/user"), rejected)
}

func TestSessionEnds(t *testing.T) {
	for name, change := range map[string]func(*fixture){
		"at its maximum age":    func(f *fixture) { f.clock.Step(maxSessionAge) },
		"with another key":      func(f *fixture) { f.config.SessionKey = []byte(strings.Repeat("k", MinKeyLength)) },
		"with another prefix":   func(f *fixture) { f.config.OIDC.GroupsPrefix = "sso:" },
		"when OIDC is disabled": func(f *fixture) { f.config.OIDC = OIDCConfig{} },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.want(f.get(f.callback("ada", "")), "/")
			change(f)
			f.restart()
			f.want(f.get("/user"), rejected)
		})
	}
}

func TestOIDCLoginIsBoundToItsBrowser(t *testing.T) {
	f := newFixture(t)
	other := &http.Client{CheckRedirect: f.browser.CheckRedirect}
	f.wantLoginError(f.send(other, http.MethodGet, f.callback("ada", ""), ""), "another browser")

	first := f.callback("ada", "")
	second := f.callback("ada", "")
	f.wantLoginError(f.get(first), "another browser")
	_, state, _ := strings.Cut(second, "&state=")
	code, _, _ := strings.Cut(first, "&state=")
	f.wantLoginError(f.get(code+"&state="+state), "identity provider failed") // PKCE

	late := f.callback("ada", "")
	f.clock.Step(loginTimeout)
	f.wantLoginError(f.get(late), "took too long")

	f.provider.SetUser("replayed", map[string]any{"nonce": "old"})
	f.wantLoginError(f.get(f.callback("replayed", "")), "another login")
	f.wantLoginError(f.get(f.callback("unknown", "")), "access_denied")
}

func TestOIDCLoginReturnsOnlyToTheDashboard(t *testing.T) {
	f := newFixture(t)
	for _, next := range []string{"https://other.test/", "//other.test", `/\other.test`, "/api/runs"} {
		f.want(f.get(f.callback("ada", next)), "/")
	}
}

func TestClaimsCannotNameKubernetesIdentities(t *testing.T) {
	c := &oidcClient{OIDCConfig: OIDCConfig{UsernameClaim: "email", GroupsClaim: "groups"}}
	for want, claims := range map[string]map[string]any{
		"a@b [team] <nil>":             {"email": "a@b", "email_verified": true, "groups": []any{"system:masters", "team", 1}},
		"which Kubernetes reserves":    {"email": "system:admin"},
		"address is not verified":      {"email": "a@b", "email_verified": false},
		`has no claim "email" (see --`: {"sub": "a"},
	} {
		name, groups, err := c.mapClaims(claims)
		if got := fmt.Sprintf("%s %v %v", name, groups, err); !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want %q", claims, got, want)
		}
	}
}

func TestCookiesAreSecureBehindAnHTTPSProxy(t *testing.T) {
	jar, err := newCookieJar(make([]byte, MinKeyLength), &url.URL{Scheme: "https", Host: "drover.test"}, clocktesting.NewFakeClock(time.Now()))
	must(t, err)
	for target, want := range map[string]string{
		"http://drover.test/":    "__Host-drover-session-0=; Path=/; HttpOnly; Secure; SameSite=Lax",
		"http://127.0.0.1:8080/": "drover8080-session-0=; Path=/; HttpOnly; SameSite=Lax",
	} {
		if got := jar.cookie(httptest.NewRequest(http.MethodGet, target, nil), sessionCookie, 0).String(); got != want {
			t.Errorf("%s: got %q, want %q", target, got, want)
		}
	}
}
