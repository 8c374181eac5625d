package sso

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// Config describes the client at the provider.
type Config struct {
	Issuer, ClientID string
	ClientSecret     string   // "" for a public client
	RedirectURL      string   // "" uses the address that the browser has opened
	Scopes           []string // in addition to openid
	Mapping          *httpauth.ClaimMapping
	// CurrentMapping, unless nil, replaces Mapping for each request.
	CurrentMapping func() *httpauth.ClaimMapping
	Lifetime       time.Duration // of a session
	Secrets        []string      // of the cluster; the first signs, and empty ones are ignored
	People         *people.Directory
	// Record commits a logout, and returns when the reachable nodes apply it.
	Record func(ctx context.Context, user string, l people.Logout) error
}

// Service is safe for concurrent use.
type Service struct {
	cfg      Config
	audit    *audit.Log
	client   *http.Client
	provider atomic.Pointer[oidc.Provider] // nil before the first discovery
}

// providerTimeout lets the four requests of a login fit into the minute that a page has.
const providerTimeout = 10 * time.Second

// New returns a service without contacting the provider.
func New(cfg Config, log *audit.Log) *Service {
	return &Service{cfg: cfg, audit: log, client: &http.Client{Timeout: providerTimeout}}
}

func (s *Service) discover(ctx context.Context, redirect string) (*oidc.Provider, *oauth2.Config, error) {
	provider := s.provider.Load()
	if provider == nil {
		var err error
		if provider, err = oidc.NewProvider(oidc.ClientContext(ctx, s.client), s.cfg.Issuer); err != nil {
			return nil, nil, fmt.Errorf("discover the identity provider: %w", err)
		}
		s.provider.Store(provider)
	}
	cfg := &oauth2.Config{
		ClientID: s.cfg.ClientID, ClientSecret: s.cfg.ClientSecret, Endpoint: provider.Endpoint(), RedirectURL: redirect,
		Scopes: append([]string{oidc.ScopeOpenID}, s.cfg.Scopes...),
	}
	if cfg.ClientSecret == "" {
		cfg.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	return provider, cfg, nil
}

// Begin implements console.SingleSignOn.
func (s *Service) Begin(ctx context.Context, callback string) (address string, pending url.Values, _ error) {
	_, cfg, err := s.discover(ctx, cmp.Or(s.cfg.RedirectURL, callback))
	if err != nil {
		return "", nil, err
	}
	pending = url.Values{"state": {rand.Text()}, "nonce": {rand.Text()}, "verifier": {oauth2.GenerateVerifier()}, "redirect": {cfg.RedirectURL}}
	address = cfg.AuthCodeURL(pending.Get("state"), oidc.Nonce(pending.Get("nonce")), oauth2.S256ChallengeOption(pending.Get("verifier")))
	return address, pending, nil
}

// Finish implements console.SingleSignOn, and records the outcome in the audit log.
func (s *Service) Finish(r *http.Request, pending url.Values) (credential string, expires time.Time, _ error) {
	act := audit.Act{Action: "login"}
	act.From, _, _ = net.SplitHostPort(r.RemoteAddr)
	claims, err := s.redeem(oidc.ClientContext(r.Context(), s.client), r.URL.Query(), pending)
	if err != nil {
		s.audit.Refuse(act, err.Error())
		return "", time.Time{}, err
	}
	login := s.sessionOf(claims, clock.Now())
	act.Who = s.principal(&login)
	act.Details = map[string]string{"subject": claims.Subject()}
	if !act.Who.Role.May(rbac.Viewer) {
		err = fmt.Errorf("%s has no access: ask an administrator to map the claim %q to a role, and to groups if those are used; %s",
			act.Who.Name, s.mapping().RoleClaim, s.mapping().Explain(claims))
		act.Details["claims"] = s.mapping().Explain(claims)
		s.audit.Refuse(act, err.Error())
		return "", time.Time{}, err
	}
	s.audit.Record(act, nil)
	return s.issue(&login), time.Unix(login.Expires, 0), nil
}

func (s *Service) redeem(ctx context.Context, response, pending url.Values) (jwt.Claims, error) {
	if !pending.Has("state") || response.Get("state") != pending.Get("state") {
		return nil, errors.New("the login has expired, or began in another tab or at another address: try again")
	}
	if response.Has("error") {
		return nil, fmt.Errorf("the identity provider refused the login: %.100s %.300s", response.Get("error"), response.Get("error_description"))
	}
	provider, cfg, err := s.discover(ctx, pending.Get("redirect"))
	if err != nil {
		return nil, err
	}
	tokens, err := cfg.Exchange(ctx, response.Get("code"), oauth2.VerifierOption(pending.Get("verifier")))
	if err != nil {
		return nil, fmt.Errorf("redeem the authorization code: %w", err)
	}
	raw, _ := tokens.Extra("id_token").(string)
	id, err := provider.Verifier(&oidc.Config{ClientID: s.cfg.ClientID, Now: clock.Now}).Verify(ctx, raw)
	if err != nil {
		return nil, fmt.Errorf("verify the ID token: %w", err)
	}
	if id.Nonce != pending.Get("nonce") || id.Subject == "" {
		return nil, errors.New("the ID token has no subject, or belongs to another login")
	}
	return s.claimsOf(ctx, provider, tokens, id)
}

// claimsOf asks the UserInfo endpoint if the ID token lacks a claim, as the specification allows. Okta's ID tokens can have
// an address without the claim that says whether it is verified.
func (s *Service) claimsOf(ctx context.Context, provider *oidc.Provider, tokens *oauth2.Token, id *oidc.IDToken) (jwt.Claims, error) {
	var claims jwt.Claims
	if err := id.Claims(&claims); err != nil {
		return nil, fmt.Errorf("decode the ID token: %w", err)
	}
	if party := claims.Text("azp"); party != "" && party != s.cfg.ClientID {
		return nil, fmt.Errorf("the ID token was issued to the client %.100q", party)
	}
	login := s.sessionOf(claims, clock.Now())
	who := s.principal(&login)
	complete := who.Role != rbac.None && who.Name != id.Subject && !s.mapping().LacksVerification(claims)
	if complete || provider.UserInfoEndpoint() == "" {
		return claims, nil
	}
	info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(tokens))
	if err != nil {
		return nil, fmt.Errorf("read the user's claims: %w", err)
	}
	var all jwt.Claims
	if info.Subject != id.Subject || info.Claims(&all) != nil {
		return nil, errors.New("the UserInfo response is invalid or describes another user")
	}
	return merge(claims, all), nil
}

// merge prefers the claims of the ID token. An address counts as unverified if the two sources disagree about it.
func merge(token, info jwt.Claims) jwt.Claims {
	all := jwt.Claims{}
	maps.Copy(all, info)
	maps.Copy(all, token)
	for _, address := range []string{"email", "phone_number"} {
		verified := address + "_verified"
		switch {
		case info.Text(address) == "":
		case token.Text(address) == "" && info[verified] != nil:
			all[verified] = info[verified]
		case token[verified] == nil && !strings.EqualFold(all.Text(address), info.Text(address)):
			all[verified] = false
		}
	}
	return all
}
