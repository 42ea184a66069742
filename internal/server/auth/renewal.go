// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"k8s.io/apimachinery/pkg/util/wait"
)

const (
	// renewalLease is how long other replicas wait for one that renews a login. It covers discovery, the token and the keys.
	renewalLease = 3 * providerTimeout
	renewalPoll  = 100 * time.Millisecond
	// renewalReuse is the least time for which the result of a renewal is kept for requests that still have the old cookie.
	renewalReuse = time.Minute
	// renewing is stored in place of the result while a replica renews a login.
	renewing = "renewing"
)

var errUnverified = errors.New("the renewed ID token could not be verified")

// renew returns the successor of a login whose ID token has expired. This is when a removed user or group takes effect.
//
// A refresh token may work only once, and some providers end the whole session when it is used again. But a page sends several requests
// with the same cookie, to any replica. So one request renews the login, and the others take its result from the Store.
//
// The result can be a login that has expired too, together with an error. It holds the only valid refresh token, and must be kept.
func (a *Authenticator) renew(ctx context.Context, old *oidcLogin) (*oidcLogin, error) {
	if old.RefreshToken == "" {
		return nil, ErrUnauthenticated
	}
	// The expiry distinguishes the renewals of a provider that never replaces the refresh token.
	key := fmt.Sprintf("renewal/%x", sha256.Sum256(fmt.Appendf(nil, "%d %s", old.Expiry.Unix(), old.RefreshToken)))
	result, err, _ := a.renewals.Do(key, func() (any, error) {
		if cached, ok := a.stored.Get(key); ok {
			return cached, nil
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*renewalLease) // other requests may be waiting for it
		defer cancel()
		return a.renewOnce(ctx, key, old)
	})
	login := result.(*oidcLogin)
	if err == nil && !a.Clock.Now().Before(login.Expiry) {
		err = errUnverified
	}
	return login, err
}

func (a *Authenticator) renewOnce(ctx context.Context, key string, old *oidcLogin) (*oidcLogin, error) {
	login, storeErr := a.awaitRenewal(ctx, key)
	if login != nil {
		return login, nil
	}
	login, err := a.oidc.refresh(ctx, old)
	if login != nil {
		until := a.Clock.Now().Add(max(renewalReuse, login.Expiry.Sub(a.Clock.Now())))
		a.stored.Add(key, login, until.Sub(a.Clock.Now()))
		var text string
		if storeErr == nil {
			text, storeErr = a.cookies.seal(key, login, until)
		}
		if storeErr == nil {
			storeErr = a.Store.Put(ctx, key, text, until)
		}
	} else if storeErr == nil {
		storeErr = a.Store.Delete(ctx, key)
	}
	if storeErr != nil {
		a.Log.Warn("Could not share a session's renewal with other replicas", "err", storeErr)
	}
	return login, err
}

// awaitRenewal returns the result of another replica, or nil once it is this replica's turn.
func (a *Authenticator) awaitRenewal(ctx context.Context, key string) (login *oidcLogin, err error) {
	err = wait.PollUntilContextCancel(ctx, renewalPoll, true, func(ctx context.Context) (bool, error) {
		text, err := a.Store.Get(ctx, key)
		if err != nil {
			return false, err
		}
		if text == "" {
			return a.Store.Add(ctx, key, renewing, a.Clock.Now().Add(renewalLease))
		}
		var result oidcLogin
		if _, ok := a.cookies.open(text, key, &result); ok {
			login = &result
		}
		return login != nil, nil
	})
	return login, err
}

// refresh redeems a refresh token. Only a rejection by the provider is ErrUnauthenticated, which ends the session.
func (c *oidcClient) refresh(ctx context.Context, old *oidcLogin) (*oidcLogin, error) {
	cfg, err := c.oauth(ctx)
	if err != nil {
		return nil, err
	}
	token, err := cfg.TokenSource(c.tokenContext(ctx), &oauth2.Token{RefreshToken: old.RefreshToken}).Token()
	if isRejection(err) {
		return nil, ErrUnauthenticated
	}
	if err != nil {
		return nil, fmt.Errorf("renewing the session at the OIDC provider: %w", err)
	}
	login, _, err := c.verifyResponse(ctx, token)
	switch {
	case err == nil && login.Subject != old.Subject:
		return nil, ErrUnauthenticated
	case err != nil && !errors.Is(err, ErrUnauthenticated) && token.RefreshToken != old.RefreshToken:
		// The keys are unavailable, and the old refresh token is used up.
		retry := *old
		retry.RefreshToken = token.RefreshToken
		return &retry, err
	}
	return login, err
}

// isRejection reports whether the token endpoint has permanently denied a request (RFC 6749, section 5.2).
func isRejection(err error) bool {
	e, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok || e.ErrorCode == "temporarily_unavailable" || e.ErrorCode == "server_error" {
		return false
	}
	return e.ErrorCode != "" || e.Response.StatusCode == http.StatusBadRequest || e.Response.StatusCode == http.StatusUnauthorized
}

// tokenContext returns the context for one request to the token endpoint.
func (c *oidcClient) tokenContext(ctx context.Context) context.Context {
	return oidc.ClientContext(ctx, &http.Client{Transport: &outageDetector{next: c.http.Transport}, Timeout: providerTimeout})
}

// outageDetector fails all requests after the first that was throttled or not served. Package oauth2 repeats any failed request with the
// client secret in another place, and returns only the second error. That would turn a 429 into invalid_client, which ends the session.
type outageDetector struct {
	next http.RoundTripper
	err  error
}

func (d *outageDetector) RoundTrip(r *http.Request) (*http.Response, error) {
	if d.err != nil {
		return nil, errors.Join(d.err, r.Body.Close())
	}
	response, err := d.next.RoundTrip(r)
	if d.err = err; err != nil {
		return nil, err
	}
	if code := response.StatusCode; code == http.StatusTooManyRequests || code == http.StatusRequestTimeout || code >= 500 {
		d.err = errors.Join(fmt.Errorf("the provider responded %s", response.Status), response.Body.Close())
		return nil, d.err
	}
	return response, nil
}
