// SPDX-License-Identifier: Apache-2.0

// Package oidcprovider is an OpenID Connect provider for tests. It has the authorization code flow, requires PKCE, and rotates refresh
// tokens. Its sign-in page is a form with the field "user".
package oidcprovider

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"golang.org/x/oauth2"
	"k8s.io/utils/clock"
)

// The only client, and the lifetime of its ID tokens.
const (
	ClientID      = "drover"
	ClientSecret  = "client-secret"
	TokenLifetime = 10 * time.Minute
)

// Provider is an http.Handler that must be served at its issuer URL.
type Provider struct {
	issuer string
	clock  clock.PassiveClock
	key    *ecdsa.PrivateKey
	keys   *oidctest.Server

	mu     sync.Mutex
	users  map[string]map[string]any
	grants map[string]url.Values // the authorization request of each unused code and refresh token
	outage map[string]int        // by path, the status code of its next response
}

// New returns a provider without users.
func New(tb testing.TB, issuer string, clock clock.PassiveClock) *Provider {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	keys := &oidctest.Server{
		PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "key", Algorithm: oidc.ES256}}, Algorithms: []string{oidc.ES256},
	}
	keys.SetIssuer(issuer)
	return &Provider{
		issuer: issuer, clock: clock, key: key, keys: keys,
		users: map[string]map[string]any{}, grants: map[string]url.Values{}, outage: map[string]int{},
	}
}

// SetUser sets the claims of a user, which override the standard ones. nil removes the user.
func (p *Provider) SetUser(name string, claims map[string]any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.users[name] = claims
}

// FailOnce makes the next request for a path, such as /token or /keys, fail with a status code.
func (p *Provider) FailOnce(path string, code int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outage[path] = code
}

// IDToken returns a signed token for a subject, with claims that override the standard ones.
func (p *Provider) IDToken(subject string, claims map[string]any) string {
	all := map[string]any{"iss": p.issuer, "aud": ClientID, "sub": subject, "exp": p.clock.Now().Add(TokenLifetime).Unix()}
	maps.Copy(all, claims)
	payload, _ := json.Marshal(all) // plain values
	return oidctest.SignIDToken(p.key, "key", oidc.ES256, string(payload))
}

// ServeHTTP implements http.Handler.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if code := p.outage[r.URL.Path]; code != 0 {
		delete(p.outage, r.URL.Path)
		http.Error(w, http.StatusText(code), code)
		return
	}
	switch r.URL.Path {
	case "/auth":
		p.authorizeLocked(w, r)
	case "/token":
		p.redeemLocked(w, r)
	default:
		p.keys.ServeHTTP(w, r)
	}
}

func (p *Provider) authorizeLocked(w http.ResponseWriter, r *http.Request) {
	user := r.FormValue("user")
	switch {
	case r.FormValue("client_id") != ClientID || r.FormValue("response_type") != "code" || r.FormValue("code_challenge_method") != "S256":
		http.Error(w, "invalid authorization request", http.StatusBadRequest)
	case user == "":
		w.Header().Set("Content-Type", "text/html")
		fmt.Fprint(w, `<!doctype html><form method="post"><input name="user" autofocus><button>Continue</button></form>`)
	default:
		result := url.Values{"state": {r.FormValue("state")}, "error": {"access_denied"}}
		if p.users[user] != nil {
			result = url.Values{"state": {r.FormValue("state")}, "code": {rand.Text()}}
			p.grants[result.Get("code")] = r.Form
		}
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+result.Encode(), http.StatusSeeOther)
	}
}

func (p *Provider) redeemLocked(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	code := r.FormValue("code")
	secret := code + r.FormValue("refresh_token")
	grant := p.grants[secret]
	delete(p.grants, secret)
	user := grant.Get("user")
	_, password, _ := r.BasicAuth()
	proven := oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) == grant.Get("code_challenge") &&
		r.FormValue("redirect_uri") == grant.Get("redirect_uri")
	if p.users[user] == nil || password != ClientSecret || code != "" && !proven {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"error": "invalid_grant"}`)
		return
	}
	claims, refresh := map[string]any{"nonce": grant.Get("nonce")}, rand.Text()
	maps.Copy(claims, p.users[user])
	p.grants[refresh] = grant
	fmt.Fprintf(w, `{"access_token": "unused", "token_type": "Bearer", "refresh_token": %q, "id_token": %q}`, refresh, p.IDToken(user, claims))
}
