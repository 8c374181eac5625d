package node

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/console"
	"github.com/sluice-iot/sluice/telemetry"
)

// HTTPOIDCConfig describes the console's client at an identity provider.
type HTTPOIDCConfig struct {
	// HTTPS URL of the issuer, which must support discovery.
	Issuer string `yaml:"issuer" zero:"off"`
	// Client ID at the provider.
	ClientID string `yaml:"client_id" zero:"none"`
	// Client secret.
	ClientSecret string `yaml:"client_secret" zero:"a public client"`
	// Redirect URI, `https://HOST/login/callback`.
	RedirectURL string `yaml:"redirect_url" zero:"the host that the browser has opened"`
	// Scopes to request in addition to `openid`.
	Scopes []string `yaml:"scopes" zero:"none"`
	// Claim that determines the role. Dots select nested fields, as in `realm_access.roles`.
	Claim string `yaml:"claim"`
	// Roles by claim value, such as `sluice-admins=admin`. The highest match applies.
	Roles []string `yaml:"roles" zero:"none"`
	// Claim that determines the device groups.
	GroupsClaim string `yaml:"groups_claim" zero:"the claim of the role"`
	// Device groups by claim value, such as `team-north=north` or `staff=*`. Except for admins, users without a match have no access.
	Groups []string `yaml:"groups" zero:"all devices"`
	// Claims that name the user in the audit log; the first one present applies.
	NameClaims []string `yaml:"name_claims" zero:"sub"`
	// How long a login lasts. Changes at the provider apply from the next login.
	Session time.Duration `yaml:"session"`
}

func defaultOIDC() HTTPOIDCConfig {
	return HTTPOIDCConfig{
		Scopes:     []string{"profile", "email"},
		Claim:      "roles",
		NameClaims: []string{"email", "preferred_username", "name"},
		Session:    8 * time.Hour,
	}
}

func (c *HTTPOIDCConfig) validate(problem problems) {
	if c.Issuer == "" && c.ClientID == "" && len(c.Roles) == 0 {
		return
	}
	if !protectedURL(c.Issuer) {
		problem("http.auth.oidc.issuer", "must be an https URL, or http on loopback")
	}
	if c.RedirectURL != "" && (!protectedURL(c.RedirectURL) || !strings.HasSuffix(c.RedirectURL, console.CallbackPath)) {
		problem("http.auth.oidc.redirect_url", "must have the form https://HOST%s", console.CallbackPath)
	}
	if c.ClientID == "" {
		problem("http.auth.oidc.client_id", "is missing")
	}
	if _, err := grants(c.Roles); err != nil {
		problem("http.auth.oidc.roles", "%v", err)
	}
	if len(c.Roles) == 0 || c.Claim == "" {
		problem("http.auth.oidc.roles", "no roles are granted: set a claim and map its values to roles")
	}
	if _, err := groupGrants(c.GroupsClaim, c.Groups); err != nil {
		problem("http.auth.oidc.groups", "%v", err)
	}
	if c.Session < time.Minute {
		problem("http.auth.oidc.session", "must be at least 1m")
	}
}

func protectedURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil {
		return false
	}
	return u.Scheme == "https" || u.Scheme == "http" && hostAddr(u.Hostname()).IsLoopback()
}

// groupGrants reads a list of VALUE=GROUP.
func groupGrants(claim string, list []string) (map[string][]string, error) {
	if claim != "" && len(list) == 0 {
		return nil, errors.New("is empty, so groups_claim would limit nobody: map its values to groups, as in team-north=north")
	}
	groups := map[string][]string{}
	for _, item := range list {
		i := strings.LastIndexByte(item, '=')
		group := item[i+1:]
		if i < 1 || group != httpauth.AllDevices && telemetry.CheckGroup(group) != nil {
			return nil, fmt.Errorf("invalid group mapping %q: use the form team-north=north, or staff=* for all devices", item)
		}
		groups[item[:i]] = append(groups[item[:i]], group)
	}
	return groups, nil
}

func claimMapping(roleClaim string, roles []string, groupsClaim string, groups, nameClaims []string) (m *httpauth.ClaimMapping, err error) {
	m = &httpauth.ClaimMapping{RoleClaim: roleClaim, GroupsClaim: groupsClaim, NameClaims: nameClaims}
	if m.Roles, err = grants(roles); err != nil {
		return nil, err
	}
	m.Groups, err = groupGrants(groupsClaim, groups)
	return m, err
}
