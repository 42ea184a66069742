// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/oauth2"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/drover-dev/drover/internal/testutil/oidcprovider"
)

const (
	signedIn    = "200 oidc:ada [oidc:team system:authenticated] token=false"
	unavailable = "503 The credentials cannot be checked now. The log of drover-server has the cause."
)

type flakyStore struct {
	Store
	down atomic.Bool
}

func (s *flakyStore) Get(ctx context.Context, key string) (string, error) {
	if s.down.Load() {
		return "", errors.New("the database is down")
	}
	return s.Store.Get(ctx, key)
}

func (s *flakyStore) Put(ctx context.Context, key, value string, expiry time.Time) error {
	if s.down.Load() {
		return errors.New("the database is down")
	}
	return s.Store.Put(ctx, key, value, expiry)
}

func (f *fixture) cookies() []*http.Cookie {
	u, _ := url.Parse(f.url)
	return f.browser.Jar.Cookies(u)
}

func TestSessionWithManyGroupsHasASmallCookie(t *testing.T) {
	f := newFixture(t)
	groups := make([]string, 200)
	for i := range groups {
		groups[i] = string(uuid.NewUUID())
	}
	f.provider.SetUser("ada", map[string]any{"groups": groups})
	want := fmt.Sprintf("200 oidc:ada [oidc:%s system:authenticated] token=false", strings.Join(groups, " oidc:"))
	f.want(f.get(f.callback("ada", "")), "/")
	for range 2 { // the second time after a renewal
		f.restart()
		f.want(f.get("/user"), want)
		if size := len(fmt.Sprint(f.cookies())); size > 300 {
			t.Errorf("the cookies have %d bytes", size)
		}
		f.clock.Step(oidcprovider.TokenLifetime - time.Second)
		f.store.down.Store(true)
		f.want(f.get("/user"), want)
		f.restart()
		f.want(f.get("/user"), unavailable)
		f.store.down.Store(false)
		f.clock.Step(time.Second)
	}
	f.want(f.get("/user"), want)
	u, _ := url.Parse(f.url)
	cookies := f.cookies()
	response, err := f.browser.Post(f.url+"/auth/logout", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	f.browser.Jar.SetCookies(u, cookies)
	f.want(f.get("/user"), "401 The token or session is missing, invalid or expired.")
}

func TestSessionSurvivesAnOutage(t *testing.T) {
	for name, tc := range map[string]struct {
		path string
		code int
	}{
		"the provider throttles":     {"/token", http.StatusTooManyRequests},
		"the provider fails":         {"/token", http.StatusBadGateway},
		"the keys cannot be fetched": {"/keys", http.StatusServiceUnavailable},
		"discovery fails":            {"/.well-known/openid-configuration", http.StatusServiceUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.want(f.get(f.callback("ada", "")), "/")
			f.restart() // forgets the keys
			f.clock.Step(oidcprovider.TokenLifetime)
			f.provider.FailOnce(tc.path, tc.code)
			f.want(f.get("/user"), unavailable)
			f.want(f.get("/user"), signedIn)
		})
	}
}

func TestSessionIsRenewedWhileTheStoreIsDown(t *testing.T) {
	f := newFixture(t)
	f.store.down.Store(true)
	f.want(f.get(f.callback("ada", "")), "/")
	f.clock.Step(oidcprovider.TokenLifetime)
	f.want(f.get("/user"), signedIn)
}

func TestReplicasRenewASessionOnce(t *testing.T) {
	f := newFixture(t)
	f.want(f.get(f.callback("ada", "")), "/")
	f.clock.Step(oidcprovider.TokenLifetime)
	cookie := f.cookies()[0]
	var requests sync.WaitGroup
	for range 4 {
		f.restart()
		replica := f.current.Load()
		requests.Go(func() {
			request, response := httptest.NewRequest(http.MethodGet, f.url+"/user", nil), httptest.NewRecorder()
			request.AddCookie(cookie)
			replica.ServeHTTP(response, request)
			f.want(fmt.Sprint(response.Code, " ", response.Body), signedIn)
		})
	}
	requests.Wait()
	f.want(f.get("/user"), signedIn) // the browser has missed all four responses
	f.clock.Step(oidcprovider.TokenLifetime)
	f.want(f.get("/user"), signedIn)
}

func TestOmittedGroupsAreReported(t *testing.T) {
	f := newFixture(t)
	overage := map[string]any{
		"_claim_names":   map[string]string{"groups": "src1"},
		"_claim_sources": map[string]any{"src1": map[string]string{"endpoint": "https://graph.invalid/getMemberObjects"}},
	}
	for _, claims := range []map[string]any{overage, {"hasgroups": true}} {
		f.provider.SetUser("ada", claims)
		f.want(f.get(f.callback("ada", "")), "/")
		f.want(f.get("/user"), "200 oidc:ada [system:authenticated] token=false groups omitted")
	}
}

func TestLoginAsksGoogleForARefreshToken(t *testing.T) {
	for issuer, want := range map[string]string{googleIssuer: "offline consent", "https://login.example.com": "offline "} {
		c := &oidcClient{OIDCConfig: OIDCConfig{IssuerURL: issuer}}
		target, _ := url.Parse(new(oauth2.Config).AuthCodeURL("", c.loginOptions(pendingLogin{})...))
		if got := target.Query().Get("access_type") + " " + target.Query().Get("prompt"); got != want {
			t.Errorf("%s: got %q, want %q", issuer, got, want)
		}
	}
}
