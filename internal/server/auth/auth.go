// SPDX-License-Identifier: Apache-2.0

// Package auth identifies the users of drover-server. The API server reviews bearer tokens. Browsers sign in with OIDC or a pasted
// token, and keep their session in an encrypted cookie, or in a Store if it is too large. The package decides nothing about permissions.
//
// Start reading at Authenticator.Authenticate.
package auth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/sync/singleflight"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	tokencache "k8s.io/apiserver/pkg/authentication/token/cache"
	"k8s.io/apiserver/pkg/authentication/user"
	tokenwebhook "k8s.io/apiserver/plugin/pkg/authenticator/token/webhook"
	authenticationv1 "k8s.io/client-go/kubernetes/typed/authentication/v1"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/server/history"
)

const (
	reviewTimeout = 10 * time.Second
	// maxSessionAge ends a session whose token is still valid or renewable.
	maxSessionAge = 12 * time.Hour
)

// ErrUnauthenticated means that a request has no valid credentials. Other errors mean that they could not be checked.
var ErrUnauthenticated = errors.New("the credentials are missing, invalid or expired")

// Identity is an authenticated user.
type Identity struct {
	user.Info
	// Token is the user's credential for the API server. It is "" for an OIDC user, whom the API server does not know.
	Token string
	// GroupsOmitted is true if the OIDC provider left the user's groups out of the ID token, so that no binding of a group applies.
	GroupsOmitted bool
}

// Config configures an Authenticator.
type Config struct {
	Reviews authenticationv1.AuthenticationV1Interface
	// CacheTTL is how long the result of a TokenReview is reused.
	CacheTTL time.Duration
	// SessionKey encrypts the cookies. It has at least MinKeyLength bytes.
	SessionKey []byte
	// Store holds large sessions, and lets one replica at a time renew a session.
	Store Store
	// ExternalURL is where browsers reach the server. OIDC requires it.
	ExternalURL *url.URL
	// OIDC is disabled if its IssuerURL is "".
	OIDC  OIDCConfig
	Clock clock.PassiveClock
	Log   *slog.Logger
}

// Authenticator authenticates requests and serves the sign-in routes. It is safe for concurrent use.
type Authenticator struct {
	Config
	tokens  authenticator.Token
	cookies *cookieJar
	oidc    *oidcClient // nil if disabled

	stored   *cache.LRUExpireCache // values of the Store: a session or an *oidcLogin
	renewals singleflight.Group
}

// New returns an Authenticator. It sends no request.
func New(cfg Config) (*Authenticator, error) {
	backoff := wait.Backoff{Duration: 200 * time.Millisecond, Factor: 2, Steps: 3}
	reviewer, err := tokenwebhook.NewFromInterface(cfg.Reviews, nil, backoff, reviewTimeout, tokenwebhook.AuthenticatorMetrics{
		RecordRequestTotal: func(context.Context, string) {}, RecordRequestLatency: func(context.Context, string, float64) {},
	})
	if err != nil {
		return nil, err
	}
	a := &Authenticator{Config: cfg, tokens: tokencache.New(reviewer, false, cfg.CacheTTL, 0)}
	a.stored = cache.NewLRUExpireCacheWithClock(maxCachedValues, cfg.Clock)
	if a.cookies, err = newCookieJar(cfg.SessionKey, cfg.ExternalURL, cfg.Clock); err != nil {
		return nil, err
	}
	if cfg.OIDC.IssuerURL != "" {
		if a.oidc, err = newOIDCClient(cfg.OIDC, cfg.ExternalURL.JoinPath("auth", "callback").String(), cfg.Clock); err != nil {
			return nil, err
		}
	}
	return a, nil
}

// BearerToken returns the token in the headers of r, or "".
func BearerToken(r *http.Request) string {
	for _, header := range []string{history.AuthorizationHeader, "Authorization"} {
		if scheme, token, _ := strings.Cut(r.Header.Get(header), " "); strings.EqualFold(scheme, "Bearer") {
			return strings.TrimSpace(token)
		}
	}
	return ""
}

// Authenticate returns the user of a request's bearer token or, without one, of its session. It sets a cookie if it renews the session.
func (a *Authenticator) Authenticate(w http.ResponseWriter, r *http.Request) (*Identity, error) {
	if token := BearerToken(r); token != "" {
		return a.authenticateToken(r.Context(), token)
	}
	s, end, err := a.readSession(r)
	switch {
	case err != nil:
		return nil, err
	case s.OIDC == nil:
		return a.authenticateToken(r.Context(), s.Token)
	case a.oidc == nil || s.OIDC.Client != a.oidc.fingerprint:
		return nil, ErrUnauthenticated
	case a.Clock.Now().Before(s.OIDC.Expiry):
		return s.OIDC.identity(), nil
	}
	login, err := a.renew(r.Context(), s.OIDC)
	if login != nil {
		err = errors.Join(err, a.writeSession(w, r, session{OIDC: login}, end))
	}
	if err != nil {
		return nil, err
	}
	return login.identity(), nil
}

// authenticateToken tries the API server first: if it trusts the OIDC issuer too, the user then has the same name as with kubectl.
func (a *Authenticator) authenticateToken(ctx context.Context, token string) (*Identity, error) {
	response, ok, err := a.tokens.AuthenticateToken(ctx, token)
	switch {
	case ok:
		return &Identity{Info: response.User, Token: token}, nil
	case isRequestFailure(err):
		return nil, fmt.Errorf("reviewing the token: %w", err)
	case a.oidc == nil || !a.oidc.isIssuerOf(token):
		return nil, ErrUnauthenticated
	}
	login, _, err := a.oidc.verify(ctx, token)
	if err != nil {
		return nil, err
	}
	return login.identity(), nil
}

// isRequestFailure distinguishes a TokenReview that failed from one that rejected the token with a reason. Both are errors.
func isRequestFailure(err error) bool {
	return errors.As(err, new(*url.Error)) || errors.As(err, new(*apierrors.StatusError)) ||
		errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// Reject responds to a request for which Authenticate returned err.
func (a *Authenticator) Reject(w http.ResponseWriter, err error) {
	if errors.Is(err, ErrUnauthenticated) {
		w.Header().Set("WWW-Authenticate", `Bearer realm="drover"`)
		http.Error(w, "The token or session is missing, invalid or expired.", http.StatusUnauthorized)
		return
	}
	a.Log.Warn("Could not check credentials", "err", err)
	http.Error(w, "The credentials cannot be checked now. The log of drover-server has the cause.", http.StatusServiceUnavailable)
}
