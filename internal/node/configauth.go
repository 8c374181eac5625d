package node

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// HTTPAuthConfig is who may use the API. Tokens of the cluster (`sluice token`) need no key here.
type HTTPAuthConfig struct {
	// Role of unauthenticated requests: `none`, `telemetry`, `viewer`, `operator` or `admin`. Health checks and
	// `/openapi.json` are always public. The [cluster's limit](../guides/security.md#closed-clusters) applies as well.
	Anonymous rbac.Role `yaml:"anonymous" zero:"none, or admin on loopback while no login is configured"`
	// Static admin token of at least 24 random characters, for installers. It works before the cluster exists and does
	// not expire.
	AdminToken string `yaml:"admin_token" zero:"none"`
	// File that contains the admin token, if `admin_token` is empty. It is read at startup.
	AdminTokenFile string `yaml:"admin_token_file" zero:"none"`
	// Static viewer token, for Prometheus.
	ViewerToken string `yaml:"viewer_token" zero:"none"`
	// File that contains the viewer token, if `viewer_token` is empty. It is read at startup.
	ViewerTokenFile string `yaml:"viewer_token_file" zero:"none"`
	// Roles by certificate common name, such as `alice=admin`. Requires `http.tls.client_auth`.
	Certificates []string `yaml:"certificates" zero:"none"`
	// JSON Web Tokens from one issuer, such as an OIDC provider.
	JWT HTTPJWTConfig `yaml:"jwt"`
	// Console login with OpenID Connect; use the same values on all nodes.
	OIDC HTTPOIDCConfig `yaml:"oidc"`
}

// HTTPJWTConfig says which JSON Web Tokens count, and which roles they give.
type HTTPJWTConfig struct {
	// Exact value of the `iss` claim.
	Issuer string `yaml:"issuer" zero:"off"`
	// Accepted audiences.
	Audience []string `yaml:"audience" zero:"none"`
	// Claim that holds the audience. Use `client_id` for Amazon Cognito access tokens.
	AudienceClaim string `yaml:"audience_claim" zero:"aud"`
	// File or HTTPS URL (`jwks_uri`) of the issuer's JWK set. It is reloaded every five minutes and when a token names an
	// unknown key.
	Keys string `yaml:"keys" zero:"none"`
	// Accepted public-key signature algorithms.
	Algorithms []string `yaml:"algorithms"`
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
}

func defaultHTTPAuth() HTTPAuthConfig {
	return HTTPAuthConfig{JWT: HTTPJWTConfig{Algorithms: []string{"RS256", "ES256"}, Claim: "roles"}, OIDC: defaultOIDC()}
}

func (c *HTTPJWTConfig) verifier() jwt.Config {
	return jwt.Config{Issuer: c.Issuer, Audience: c.Audience, AudienceClaim: c.AudienceClaim, Keys: c.Keys, Algorithms: c.Algorithms}
}

func (c *HTTPConfig) validateAuth(problem problems) {
	a := &c.Auth
	if a.Anonymous != "" && !slices.Contains(rbac.Roles, a.Anonymous) {
		problem("http.auth.anonymous", "invalid role %q: use none, telemetry, viewer, operator or admin", a.Anonymous)
	}
	for _, t := range [][2]string{{"admin_token", a.AdminToken}, {"viewer_token", a.ViewerToken}} {
		if t[1] != "" && (len(t[1]) < token.GivenMin || strings.ContainsFunc(t[1], func(r rune) bool { return r <= ' ' || r > '~' })) {
			problem("http.auth."+t[0], "invalid token: use at least %d random ASCII characters without spaces or newlines (openssl rand -hex 16)", token.GivenMin)
		}
	}
	if a.AdminToken != "" && a.AdminToken == a.ViewerToken {
		problem("http.auth.viewer_token", "must differ from http.auth.admin_token")
	}
	if _, err := grants(a.Certificates); err != nil {
		problem("http.auth.certificates", "%v", err)
	}
	if len(a.Certificates) > 0 && (c.TLS.ClientAuth == tlsfiles.ClientAuthNone || c.TLS.ClientAuth == "") {
		problem("http.auth.certificates", "client certificates are not requested: set http.tls.client_auth to optional or required")
	}
	a.OIDC.validate(problem)
	if _, err := groupGrants(a.JWT.GroupsClaim, a.JWT.Groups); err != nil {
		problem("http.auth.jwt.groups", "%v", err)
	}
	if a.JWT.Issuer == "" && len(a.JWT.Audience) == 0 && a.JWT.Keys == "" && len(a.JWT.Roles) == 0 {
		return
	}
	v := a.JWT.verifier()
	if err := v.Validate(); err != nil {
		problem("http.auth.jwt", "%v", err)
	}
	if _, err := grants(a.JWT.Roles); err != nil {
		problem("http.auth.jwt.roles", "%v", err)
	}
	if len(a.JWT.Roles) == 0 || a.JWT.Claim == "" {
		problem("http.auth.jwt.roles", "no roles are granted: set a claim and map its values to roles")
	}
}

// readTokenFiles fills in the static tokens from their files.
func (c *HTTPAuthConfig) readTokenFiles() error {
	return errors.Join(
		readToken("http.auth.admin_token_file", c.AdminTokenFile, &c.AdminToken),
		readToken("http.auth.viewer_token_file", c.ViewerTokenFile, &c.ViewerToken))
}

func readToken(key, path string, secret *string) error {
	if *secret != "" || path == "" {
		return nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("%s: %w", key, err)
	}
	if *secret = strings.TrimSpace(string(text)); *secret == "" {
		return fmt.Errorf("%s: %s is empty: generate a token with openssl rand -hex 16", key, path)
	}
	return nil
}

// grants reads a list of NAME=ROLE.
func grants(list []string) (map[string]rbac.Role, error) {
	out := map[string]rbac.Role{}
	for _, one := range list {
		i := strings.LastIndexByte(one, '=')
		if i < 1 || !slices.Contains(rbac.Roles, rbac.Role(one[i+1:])) {
			return nil, fmt.Errorf("invalid role mapping %q: use the form alice=admin; the roles are telemetry, viewer, operator and admin", one)
		}
		out[one[:i]] = rbac.Role(one[i+1:])
	}
	return out, nil
}

// open says what everybody may do with the API, and how to change that.
func (c *HTTPConfig) open() []string {
	if !c.Auth.Anonymous.May(rbac.Operator) {
		return nil
	}
	who := "who can reach it"
	if c.TLS.ClientAuth == tlsfiles.ClientAuthRequired {
		who = "with a certificate signed by http.tls.client_ca"
	}
	return []string{fmt.Sprintf("the HTTP API is open: anyone %s has the role %s. To require authentication, run sluice cluster security close, or create a token (sluice token create NAME --role admin) and set http.auth.anonymous to none", who, c.Auth.Anonymous)}
}
