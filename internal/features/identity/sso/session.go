package sso

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

type session struct {
	Name    string      `json:"name"`
	Role    rbac.Role   `json:"role"`
	Scope   *rbac.Scope `json:"scope,omitempty"`
	Expires int64       `json:"expires"` // Unix seconds

	// Release 1.1 does not write these.
	Subject string   `json:"sub,omitempty"`
	Began   int64    `json:"began,omitempty"` // Unix milliseconds
	Teams   []string `json:"teams,omitempty"` // claim values, whose access is added to Role and Scope for each request
}

func (s *Service) mapping() *httpauth.ClaimMapping {
	if s.cfg.CurrentMapping != nil {
		return s.cfg.CurrentMapping()
	}
	return s.cfg.Mapping
}

func (s *Service) sessionOf(claims jwt.Claims, now time.Time) session {
	who := s.mapping().Principal(claims)
	logout := s.cfg.People.LogoutOf(who.Name, claims.Subject())
	return session{
		Name: who.Name, Role: who.Role, Scope: who.Scope, Expires: now.Add(s.cfg.Lifetime).Unix(), Subject: claims.Subject(),
		Began: max(now.UnixMilli(), logout.Sessions+1), // the node that recorded the logout may have a faster clock
		Teams: s.cfg.People.Known(s.mapping().Values(claims)),
	}
}

func (s *Service) principal(login *session) auth.Principal {
	who := auth.Principal{Name: login.Name, Role: login.Role, Scope: login.Scope, Credential: "oidc"}
	return s.cfg.People.Join(who, login.Teams, false)
}

// sign covers the provider and the mapping, so that a change to either ends all sessions.
func (s *Service) sign(secret, payload string) string {
	mac := hmac.New(sha256.New, []byte(secret))
	m := s.mapping()
	fmt.Fprintf(mac, "sluice session 1 %q", []any{s.cfg.Issuer, s.cfg.ClientID, m.RoleClaim, m.Roles, m.GroupsClaim, m.Groups, payload})
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

func (s *Service) issue(login *session) string {
	text, _ := json.Marshal(login) // strings and numbers
	payload := base64.RawURLEncoding.EncodeToString(text)
	return httpauth.SessionPrefix + payload + "." + s.sign(s.cfg.Secrets[0], payload)
}

var errSession = errors.New("the login has expired, or its settings have changed: log in again")

// Verify returns the user of a credential from Finish.
func (s *Service) Verify(credential string, now time.Time) (auth.Principal, error) {
	login, err := s.open(credential, now)
	if err != nil {
		return auth.Principal{}, err
	}
	return s.principal(login), nil
}

func (s *Service) open(credential string, now time.Time) (*session, error) {
	payload, signature, _ := strings.Cut(strings.TrimPrefix(credential, httpauth.SessionPrefix), ".")
	signedWith := func(secret string) bool {
		return secret != "" && hmac.Equal([]byte(signature), []byte(s.sign(secret, payload)))
	}
	if !slices.ContainsFunc(s.cfg.Secrets, signedWith) {
		return nil, errSession
	}
	var found session
	text, err := base64.RawURLEncoding.DecodeString(payload)
	if err != nil || json.Unmarshal(text, &found) != nil || now.Unix() >= found.Expires {
		return nil, errSession
	}
	if ended := s.cfg.People.LogoutOf(found.Name, found.Subject).Sessions; ended > 0 && found.Began <= ended {
		return nil, people.ErrLoggedOut
	}
	return &found, nil
}

// End ends all console logins of the user of a credential, and so its copies. It ignores any other credential.
func (s *Service) End(ctx context.Context, credential string) error {
	now := clock.Now()
	login, err := s.open(credential, now)
	if err != nil {
		return nil
	}
	return s.cfg.Record(ctx, cmp.Or(login.Subject, login.Name), people.Logout{
		Sessions: max(now.UnixMilli(), login.Began),
		Expires:  max(now.Add(s.cfg.Lifetime).Unix(), login.Expires) * 1000,
	})
}
