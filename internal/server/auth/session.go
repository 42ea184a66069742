// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"time"
)

const (
	// maxInlineSession is the size above which a session moves from the cookie to the Store. By default, nginx rejects a response whose
	// headers exceed 4 KiB, and the response to a sign-in also has a redirect and the security headers.
	maxInlineSession = 2000
	maxCachedValues  = 1000
)

// Store holds expiring values for all replicas. Values are encrypted before they are stored.
type Store interface {
	// Get returns "" if the key is missing or has expired.
	Get(ctx context.Context, key string) (string, error)
	Put(ctx context.Context, key, value string, expiry time.Time) error
	// Add stores a value unless the key has one, and reports whether it did.
	Add(ctx context.Context, key, value string, expiry time.Time) (bool, error)
	Delete(ctx context.Context, key string) error
}

// session is the content of the session cookie: a pasted token, an OIDC login, or the key under which the Store has either.
type session struct {
	Token string     `json:"token,omitempty"`
	OIDC  *oidcLogin `json:"oidc,omitempty"`
	Key   string     `json:"key,omitempty"`
}

// readSession returns the session of a request and its end, or ErrUnauthenticated.
func (a *Authenticator) readSession(r *http.Request) (s session, end time.Time, err error) {
	end, ok := a.cookies.read(r, sessionCookie, &s)
	if !ok {
		return s, end, ErrUnauthenticated
	}
	if s.Key == "" {
		return s, end, nil
	}
	// A stored session never changes, so the cache is never stale. It also keeps users signed in while the database is down.
	if cached, ok := a.stored.Get(s.Key); ok {
		return cached.(session), end, nil
	}
	text, err := a.Store.Get(r.Context(), s.Key)
	if err != nil {
		return s, end, fmt.Errorf("reading the session: %w", err)
	}
	if _, ok := a.cookies.open(text, s.Key, &s); !ok {
		return s, end, ErrUnauthenticated
	}
	a.stored.Add(s.Key, s, end.Sub(a.Clock.Now()))
	return s, end, nil
}

// writeSession sets the session cookie. If the Store fails, a large session is split into several cookies, which not every proxy accepts.
func (a *Authenticator) writeSession(w http.ResponseWriter, r *http.Request, s session, end time.Time) error {
	key := "session/" + rand.Text()
	text, err := a.cookies.seal(key, s, end)
	if err != nil {
		return err
	}
	if len(text) > maxInlineSession {
		if err := a.Store.Put(r.Context(), key, text, end); err != nil {
			a.Log.Warn("Could not store a large session; a proxy may reject its cookies", "err", err)
		} else {
			a.stored.Add(key, s, end.Sub(a.Clock.Now()))
			s = session{Key: key}
		}
	}
	return a.cookies.write(w, r, sessionCookie, s, end)
}

// endSession also deletes a stored session, which can hold a token that is still valid.
func (a *Authenticator) endSession(w http.ResponseWriter, r *http.Request) {
	var s session
	if _, ok := a.cookies.read(r, sessionCookie, &s); ok && s.Key != "" {
		a.stored.Remove(s.Key)
		if err := a.Store.Delete(r.Context(), s.Key); err != nil {
			a.Log.Warn("Could not delete a stored session; it stays until it expires", "err", err)
		}
	}
	a.cookies.clear(w, r, sessionCookie)
}
