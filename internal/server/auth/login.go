// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/oauth2"
)

const (
	// loginTimeout is how long a user may take at the OIDC provider.
	loginTimeout  = 15 * time.Minute
	maxTokenBytes = 64 << 10
	maxNextBytes  = 1000
)

// pendingLogin ties the provider's response to the browser that started the login.
type pendingLogin struct {
	State    string `json:"state"`
	Nonce    string `json:"nonce"`
	Verifier string `json:"verifier"` // PKCE
	Next     string `json:"next"`
}

// AddRoutes adds the routes below /auth/. The caller protects the POST routes against cross-site requests.
func (a *Authenticator) AddRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /auth/config", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"oidc":%t,"token":true}`, a.oidc != nil)
	})
	mux.HandleFunc("POST /auth/token", a.signInWithToken)
	mux.HandleFunc("POST /auth/logout", func(w http.ResponseWriter, r *http.Request) {
		a.endSession(w, r)
		w.WriteHeader(http.StatusNoContent)
	})
	if a.oidc != nil {
		mux.HandleFunc("GET /auth/login", a.startLogin)
		mux.HandleFunc("GET /auth/callback", a.finishLogin)
	}
}

func (a *Authenticator) signInWithToken(w http.ResponseWriter, r *http.Request) {
	var s session
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxTokenBytes)).Decode(&struct{ Token *string }{&s.Token}); err != nil {
		http.Error(w, `The body must be {"token": "..."}.`, http.StatusBadRequest)
		return
	}
	if s.Token = strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(s.Token), "Bearer ")); s.Token == "" {
		a.Reject(w, ErrUnauthenticated)
		return
	}
	id, err := a.authenticateToken(r.Context(), s.Token)
	if err != nil {
		a.Reject(w, err)
		return
	}
	if err := a.startSession(w, r, s, id); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (a *Authenticator) startSession(w http.ResponseWriter, r *http.Request, s session, id *Identity) error {
	if err := a.writeSession(w, r, s, a.Clock.Now().Add(maxSessionAge)); err != nil {
		return err
	}
	a.Log.Info("Signed in", "user", id.GetName())
	if id.GroupsOmitted {
		a.Log.Warn("The OIDC provider left the groups out of the ID token, as Entra ID does above 200 groups", "user", id.GetName())
	}
	return nil
}

func (a *Authenticator) startLogin(w http.ResponseWriter, r *http.Request) {
	next := r.FormValue("next")
	if !strings.HasPrefix(next, "/#") || len(next) > maxNextBytes { // only pages of the dashboard
		next = "/"
	}
	// The provider returns to the external URL, so the cookie must be set there. The marker prevents a loop if a proxy rewrites Host.
	if r.Host != a.ExternalURL.Host && r.FormValue("redirected") == "" {
		target := a.ExternalURL.JoinPath("auth", "login")
		target.RawQuery = url.Values{"next": {next}, "redirected": {"true"}}.Encode()
		redirect(w, target.String())
		return
	}
	pending := pendingLogin{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Next: next}
	cfg, err := a.oidc.oauth(r.Context())
	if err == nil {
		err = a.cookies.write(w, r, loginCookie, pending, a.Clock.Now().Add(loginTimeout))
	}
	if err != nil {
		a.failLogin(w, err)
		return
	}
	redirect(w, cfg.AuthCodeURL(pending.State, a.oidc.loginOptions(pending)...))
}

func (a *Authenticator) finishLogin(w http.ResponseWriter, r *http.Request) {
	var pending pendingLogin
	if _, ok := a.cookies.read(r, loginCookie, &pending); !ok || r.FormValue("state") != pending.State {
		showLoginError(w, "The sign-in took too long, or was started in another browser. Try again.")
		return
	}
	a.cookies.clear(w, r, loginCookie)
	if code := r.FormValue("error"); code != "" {
		showLoginError(w, "The identity provider denied the sign-in: "+cmp.Or(r.FormValue("error_description"), code))
		return
	}
	login, err := a.oidc.exchange(r.Context(), r.FormValue("code"), pending)
	if err == nil {
		err = a.startSession(w, r, session{OIDC: login}, login.identity())
	}
	if err != nil {
		a.failLogin(w, err)
		return
	}
	redirect(w, pending.Next)
}

// failLogin shows why a user was rejected. Other causes can contain internal addresses, so they are only logged.
func (a *Authenticator) failLogin(w http.ResponseWriter, err error) {
	a.Log.Warn("OIDC sign-in failed", "err", err)
	if errors.Is(err, ErrUnauthenticated) || errors.Is(err, errCookieTooLarge) {
		showLoginError(w, "The sign-in failed: "+strings.TrimPrefix(err.Error(), ErrUnauthenticated.Error()+": "))
		return
	}
	showLoginError(w, "The request to the identity provider failed. The log of drover-server has the cause.")
}

func showLoginError(w http.ResponseWriter, text string) {
	redirect(w, "/#/login?"+url.Values{"error": {text}}.Encode())
}

// redirect replaces http.Redirect, which cleans a fragment like a path: it would turn "/#/../x" into "/x".
func redirect(w http.ResponseWriter, location string) {
	w.Header().Set("Location", location)
	w.WriteHeader(http.StatusSeeOther)
}
