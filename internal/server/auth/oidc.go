// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/util/cert"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/server/history"
)

const (
	providerTimeout = 15 * time.Second
	googleIssuer    = "https://accounts.google.com"
	// reservedPrefix starts the names of Kubernetes' own users and groups, which an OIDC provider must not claim.
	reservedPrefix = "system:"
)

// OIDCConfig describes the OpenID Connect provider, and how its claims map to Kubernetes users and groups.
type OIDCConfig struct {
	IssuerURL, ClientID           string
	ClientSecret                  string // "" for a public client
	CAFile                        string // "" for the system's roots
	Scopes                        []string
	UsernameClaim, UsernamePrefix string
	GroupsClaim, GroupsPrefix     string
}

// Validate returns an error that names the flag to correct.
func (c OIDCConfig) Validate() error {
	switch {
	case c.IssuerURL == "" && c.ClientID == "":
		return nil
	case c.IssuerURL == "" || c.ClientID == "":
		return errors.New("--oidc-issuer-url and --oidc-client-id must be set together")
	case c.UsernameClaim == "":
		return errors.New("--oidc-username-claim is empty: use a claim such as sub or email")
	case strings.HasPrefix(c.UsernamePrefix, reservedPrefix), strings.HasPrefix(c.GroupsPrefix, reservedPrefix):
		return fmt.Errorf("--oidc-username-prefix and --oidc-groups-prefix must not start with %q, which Kubernetes reserves", reservedPrefix)
	}
	if _, err := history.ParseSecureURL(c.IssuerURL); err != nil {
		return fmt.Errorf("--oidc-issuer-url: %w", err)
	}
	return nil
}

// oidcLogin is what a session keeps of a verified ID token.
type oidcLogin struct {
	Client        string    `json:"client"` // oidcClient.fingerprint
	Subject       string    `json:"subject"`
	User          string    `json:"user"`
	Groups        []string  `json:"groups,omitempty"`
	GroupsOmitted bool      `json:"groupsOmitted,omitempty"`
	Expiry        time.Time `json:"expiry"`
	RefreshToken  string    `json:"refreshToken,omitempty"`
}

func (l *oidcLogin) identity() *Identity {
	groups := slices.Concat(l.Groups, []string{user.AllAuthenticated})
	return &Identity{Info: &user.DefaultInfo{Name: l.User, Groups: groups}, GroupsOmitted: l.GroupsOmitted}
}

type oidcClient struct {
	OIDCConfig
	// fingerprint changes with the provider or the mapping of claims, which ends all sessions.
	fingerprint string
	redirectURL string
	http        *http.Client
	clock       clock.PassiveClock
	provider    atomic.Pointer[oidc.Provider]
}

func newOIDCClient(cfg OIDCConfig, redirectURL string, clock clock.PassiveClock) (*oidcClient, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, IdleConnTimeout: time.Minute}
	if cfg.CAFile != "" {
		roots, err := cert.NewPool(cfg.CAFile)
		if err != nil {
			return nil, fmt.Errorf("reading --oidc-ca-file: %w", err)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	mapping := []string{cfg.IssuerURL, cfg.ClientID, cfg.UsernameClaim, cfg.UsernamePrefix, cfg.GroupsClaim, cfg.GroupsPrefix}
	return &oidcClient{
		OIDCConfig: cfg, fingerprint: fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q", mapping))), redirectURL: redirectURL,
		http: &http.Client{Transport: transport, Timeout: providerTimeout}, clock: clock,
	}, nil
}

// discover reads the provider's configuration on first use, so that the server starts and records while the provider is down.
func (c *oidcClient) discover(ctx context.Context) (*oidc.Provider, error) {
	if p := c.provider.Load(); p != nil {
		return p, nil
	}
	p, err := oidc.NewProvider(oidc.ClientContext(ctx, c.http), c.IssuerURL)
	if err != nil {
		return nil, fmt.Errorf("reading the configuration of the OIDC provider: %w", err)
	}
	c.provider.Store(p)
	return p, nil
}

func (c *oidcClient) oauth(ctx context.Context) (*oauth2.Config, error) {
	p, err := c.discover(ctx)
	if err != nil {
		return nil, err
	}
	cfg := &oauth2.Config{ClientID: c.ClientID, ClientSecret: c.ClientSecret, Endpoint: p.Endpoint(), RedirectURL: c.redirectURL, Scopes: c.Scopes}
	if !slices.Contains(cfg.Scopes, oidc.ScopeOpenID) {
		cfg.Scopes = slices.Concat([]string{oidc.ScopeOpenID}, cfg.Scopes)
	}
	if c.ClientSecret == "" {
		cfg.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return cfg, nil
}

// isIssuerOf reads the issuer without verifying it, so that other tokens cause no request to the provider.
func (c *oidcClient) isIssuerOf(token string) bool {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return false
	}
	var claims struct {
		Issuer string `json:"iss"`
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	return err == nil && json.Unmarshal(payload, &claims) == nil && claims.Issuer == c.IssuerURL
}

// verify checks an ID token's signature, issuer, audience and expiry. The error of a rejected token is ErrUnauthenticated.
func (c *oidcClient) verify(ctx context.Context, raw string) (_ *oidcLogin, nonce string, err error) {
	p, err := c.discover(ctx)
	if err != nil {
		return nil, "", err
	}
	token, err := p.Verifier(&oidc.Config{ClientID: c.ClientID, Now: c.clock.Now}).Verify(ctx, raw)
	if err != nil && strings.Contains(err.Error(), "fetching keys") { // go-oidc flattens this error to text
		return nil, "", fmt.Errorf("reading the keys of the OIDC provider: %w", err)
	}
	var claims map[string]any
	if err == nil {
		err = token.Claims(&claims)
	}
	login := &oidcLogin{Client: c.fingerprint}
	if err == nil {
		login.Subject, login.Expiry, login.GroupsOmitted = token.Subject, token.Expiry, c.omitsGroups(claims)
		login.User, login.Groups, err = c.mapClaims(claims)
	}
	if err != nil {
		return nil, "", fmt.Errorf("%w: %w", ErrUnauthenticated, err)
	}
	return login, token.Nonce, nil
}

// mapClaims follows kube-apiserver's --oidc-* flags: the groups are a list or one string, and an email address must not be unverified.
func (c *oidcClient) mapClaims(claims map[string]any) (name string, groups []string, err error) {
	if name, _ = claims[c.UsernameClaim].(string); name == "" {
		return "", nil, fmt.Errorf("the ID token has no claim %q (see --oidc-username-claim and --oidc-scopes)", c.UsernameClaim)
	}
	if verified, ok := claims["email_verified"]; ok && c.UsernameClaim == "email" && fmt.Sprint(verified) != "true" {
		return "", nil, errors.New("the email address is not verified")
	}
	if name = c.UsernamePrefix + name; strings.HasPrefix(name, reservedPrefix) {
		return "", nil, fmt.Errorf("the user name starts with %q, which Kubernetes reserves", reservedPrefix)
	}
	values, isList := claims[c.GroupsClaim].([]any)
	if !isList {
		values = []any{claims[c.GroupsClaim]}
	}
	for _, value := range values {
		if group, _ := value.(string); group != "" && !strings.HasPrefix(c.GroupsPrefix+group, reservedPrefix) {
			groups = append(groups, c.GroupsPrefix+group)
		}
	}
	return name, groups, nil
}

// omitsGroups reports whether a token only refers to the user's groups. Entra ID does that above 200 groups, with a distributed claim
// (OpenID Connect Core, section 5.6.2) or with hasgroups.
func (c *oidcClient) omitsGroups(claims map[string]any) bool {
	distributed, _ := claims["_claim_names"].(map[string]any)
	return claims[c.GroupsClaim] == nil && (distributed[c.GroupsClaim] != nil || c.GroupsClaim == "groups" && claims["hasgroups"] != nil)
}

// loginOptions returns the parameters of an authorization request. Google does not have the scope offline_access. It issues a refresh
// token only with access_type=offline, which other providers must ignore, and only if the user was asked for consent.
func (c *oidcClient) loginOptions(pending pendingLogin) []oauth2.AuthCodeOption {
	options := []oauth2.AuthCodeOption{oidc.Nonce(pending.Nonce), oauth2.S256ChallengeOption(pending.Verifier), oauth2.AccessTypeOffline}
	if c.IssuerURL == googleIssuer {
		options = append(options, oauth2.SetAuthURLParam("prompt", "consent"))
	}
	return options
}

// exchange redeems an authorization code.
func (c *oidcClient) exchange(ctx context.Context, code string, pending pendingLogin) (*oidcLogin, error) {
	cfg, err := c.oauth(ctx)
	if err != nil {
		return nil, err
	}
	token, err := cfg.Exchange(c.tokenContext(ctx), code, oauth2.VerifierOption(pending.Verifier))
	if err != nil {
		return nil, fmt.Errorf("redeeming the authorization code: %w", err)
	}
	login, nonce, err := c.verifyResponse(ctx, token)
	if err == nil && nonce != pending.Nonce {
		return nil, fmt.Errorf("%w: the ID token belongs to another login", ErrUnauthenticated)
	}
	return login, err
}

func (c *oidcClient) verifyResponse(ctx context.Context, token *oauth2.Token) (_ *oidcLogin, nonce string, err error) {
	raw, _ := token.Extra("id_token").(string)
	login, nonce, err := c.verify(ctx, raw)
	if err == nil {
		login.RefreshToken = token.RefreshToken
	}
	return login, nonce, err
}
