// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/server/history"
)

// MinKeyLength is the minimum length of a session key in bytes.
const MinKeyLength = 32

const (
	sessionCookie = "session"
	loginCookie   = "login" // during an OIDC login

	// Browsers drop a cookie of more than 4096 bytes, so a long value is split.
	maxCookieBytes = 3800
	maxCookieParts = 4
)

var errCookieTooLarge = errors.New("the token or the list of groups is too large for a session cookie")

// cookieJar stores encrypted, authenticated values in the browser.
type cookieJar struct {
	aead     cipher.AEAD
	external *url.URL // may be nil
	clock    clock.PassiveClock
}

// envelope carries the expiry, which the cookie's own attribute cannot enforce.
type envelope struct {
	Expiry time.Time `json:"expiry"`
	Value  any       `json:"value"`
}

func newCookieJar(key []byte, external *url.URL, clock clock.PassiveClock) (*cookieJar, error) {
	if len(key) < MinKeyLength {
		return nil, fmt.Errorf("the session key has %d bytes, and needs at least %d", len(key), MinKeyLength)
	}
	derived := sha256.Sum256(key)
	block, err := aes.NewCipher(derived[:])
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return &cookieJar{aead: aead, external: external, clock: clock}, err
}

// read decodes a cookie into value. It reports false if the cookie is missing, altered or expired.
func (j *cookieJar) read(r *http.Request, purpose string, value any) (expiry time.Time, ok bool) {
	var text string
	for part := range maxCookieParts {
		if c, err := r.Cookie(j.cookie(r, purpose, part).Name); err == nil {
			text += c.Value
		}
	}
	return j.open(text, purpose, value)
}

// open decodes the result of seal into value. It reports false if the text is altered, expired or was sealed for another purpose.
func (j *cookieJar) open(text, purpose string, value any) (expiry time.Time, ok bool) {
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err == nil {
		data, err = j.aead.Open(nil, nil, data, []byte(purpose))
	}
	e := envelope{Value: value}
	ok = err == nil && json.Unmarshal(data, &e) == nil && j.clock.Now().Before(e.Expiry)
	return e.Expiry, ok
}

func (j *cookieJar) seal(purpose string, value any, expiry time.Time) (string, error) {
	data, err := json.Marshal(envelope{expiry, value})
	if err != nil {
		return "", err
	}
	return base64.RawURLEncoding.EncodeToString(j.aead.Seal(nil, nil, data, []byte(purpose))), nil
}

func (j *cookieJar) write(w http.ResponseWriter, r *http.Request, purpose string, value any, expiry time.Time) error {
	text, err := j.seal(purpose, value, expiry)
	if err != nil {
		return err
	}
	if len(text) > maxCookieParts*maxCookieBytes {
		return errCookieTooLarge
	}
	j.set(w, r, purpose, text, expiry.Sub(j.clock.Now()))
	return nil
}

func (j *cookieJar) clear(w http.ResponseWriter, r *http.Request, purpose string) {
	j.set(w, r, purpose, "", 0)
}

// set splits text into cookies, and deletes the remaining parts of an earlier value.
func (j *cookieJar) set(w http.ResponseWriter, r *http.Request, purpose, text string, lifetime time.Duration) {
	for part := range maxCookieParts {
		c, n := j.cookie(r, purpose, part), min(len(text), maxCookieBytes)
		c.Value, c.MaxAge, text = text[:n], int(lifetime.Seconds()), text[n:]
		if n == 0 {
			if _, err := r.Cookie(c.Name); err != nil {
				continue
			}
			c.MaxAge = -1
		}
		http.SetCookie(w, c)
	}
}

// cookie returns a cookie without a value. Its name includes the port, because browsers share cookies between the ports of a host. The
// prefix __Host- keeps a sibling domain, which a tenant's Ingress may serve, from planting a session.
func (j *cookieJar) cookie(r *http.Request, purpose string, part int) *http.Cookie {
	host := &url.URL{Host: r.Host}
	c := &http.Cookie{
		Name: fmt.Sprintf("drover%s-%s-%d", host.Port(), purpose, part), Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode,
		Secure: r.TLS != nil || j.external != nil && j.external.Scheme == "https" && !history.IsLoopback(host.Hostname()),
	}
	if c.Secure {
		c.Name = "__Host-" + c.Name
	}
	return c
}
