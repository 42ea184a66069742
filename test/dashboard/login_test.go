// SPDX-License-Identifier: Apache-2.0

package dashboard

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/drover-dev/drover/internal/web"
)

// TestSignInAndNotices serves the real assets with scripted responses, for the states that only drover-server produces.
func TestSignInAndNotices(t *testing.T) {
	var signedIn atomic.Bool
	mux := http.NewServeMux()
	mux.Handle("/", web.NewUnguardedHandler(web.Config{}))
	mux.HandleFunc("/auth/config", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"oidc":true,"token":true}`) })
	mux.HandleFunc("POST /auth/logout", func(http.ResponseWriter, *http.Request) { signedIn.Store(false) })
	mux.HandleFunc("POST /auth/token", func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Token string }
		if json.NewDecoder(r.Body).Decode(&body) != nil || body.Token != "valid" || r.Header.Get("X-Requested-With") == "" {
			http.Error(w, "The token is not valid.", http.StatusUnauthorized)
			return
		}
		signedIn.Store(true)
	})
	responses := map[string]string{
		"session": `{"user":"oidc:ada@example.com","cluster":"production","pageSize":50,"archive":true,"warnings":["the disk is full"]}`,
		"runs": `{"total":10000,"atLeast":true,"gaps":[{"from":"2026-01-01T02:00:00Z","to":"2026-01-01T03:00:00Z","reason":"the recorder was down"}],
			"runs":[{"kind":"job","namespace":"etl","name":"load","state":"succeeded","start":"2026-01-01T01:00:00Z","lostLogs":1}]}`,
		"detail": `{"kind":"job","name":"load","state":"succeeded","containers":[],"events":[],
			"attempts":[{"pod":"p","container":"c","state":"succeeded"}]}`,
	}
	mux.HandleFunc("/api/{name}", func(w http.ResponseWriter, r *http.Request) {
		switch name := r.PathValue("name"); {
		case !signedIn.Load():
			http.Error(w, "Sign in first.", http.StatusUnauthorized)
		case name == "logs":
			http.Error(w, "the log was lost", http.StatusGone)
		default:
			fmt.Fprint(w, responses[name])
		}
	})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		web.SetSecurityHeaders(w.Header())
		mux.ServeHTTP(w, r)
	}))
	defer server.Close()

	b := newBrowser(t)
	signIn := func(token string) {
		b.await(fmt.Sprintf("document.querySelector('#token').value = %q", token))
		b.click("form button", "Sign in")
	}
	b.open(server.URL + "/#/runs")
	b.see("a[href='/auth/login?next=%2F%23%2Fruns']", "single sign-on")
	signIn("expired")
	b.see("#login-error", "not valid")
	b.checkLayout("login")
	signIn("valid")
	b.see("#user", "ada@example.com")
	b.see("#warnings", "The disk is full")
	b.see(".notice", "the recorder was down")
	b.see(".note", "of at least 10")
	b.see("td", "Log incomplete")
	b.checkLayout("notices")
	b.click("td a", "load")
	b.see(".card .notice", "The log was lost")

	signedIn.Store(false) // the session expires
	b.await("document.querySelector('#token') && !document.body.innerText.includes('load')")
	signIn("valid")
	b.see("h1", "load")
	b.click("#sign-out", "")
	b.see("h1", "Sign in")
}
