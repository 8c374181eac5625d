package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/auth/jwt"
	"github.com/sluice-iot/sluice/auth/token"
	"github.com/sluice-iot/sluice/internal/tlsfiles"
)

// HTTPAuthConfig is who may use the API. Tokens of the cluster (`sluice token`) need no key here.
type HTTPAuthConfig struct {
	// Role of those who show no token: `admin` leaves the API open, `none` closes it. `telemetry`, `viewer` and
	// `operator` are between. Health checks and `/openapi.json` are for everybody in any case.
	Anonymous auth.Role `yaml:"anonymous"`
	// A token with the role admin, of at least 24 random characters, for what installs the cluster. Better set as
	// `SLUICE_HTTP_AUTH_ADMIN_TOKEN`. It counts before there is a cluster, and until it is taken out here.
	AdminToken string `yaml:"admin_token" zero:"none"`
	// The same with the role viewer, for Prometheus.
	ViewerToken string `yaml:"viewer_token" zero:"none"`
	// Roles of client certificates by common name, as in `alice=admin`. `http.tls.client_auth` has to ask for them.
	Certificates []string `yaml:"certificates" zero:"none"`
	// JSON Web Tokens of one issuer, an OpenID Connect provider for example.
	JWT HTTPJWTConfig `yaml:"jwt"`
}

// HTTPJWTConfig says which JSON Web Tokens count, and which roles they give.
type HTTPJWTConfig struct {
	// The claim `iss`, to the letter.
	Issuer string `yaml:"issuer" zero:"no JWT counts"`
	// One of these must be in the claim that `audience_claim` names.
	Audience []string `yaml:"audience" zero:"none"`
	// The claim that holds the audience. Access tokens of Amazon Cognito have it in `client_id`.
	AudienceClaim string `yaml:"audience_claim" zero:"aud"`
	// Public keys of the issuer as a JWK set: a file, or an https URL (its `jwks_uri`). They are read again every five
	// minutes, and when a token names a new one.
	Keys string `yaml:"keys" zero:"none"`
	// Algorithms that may sign, all with a public key.
	Algorithms []string `yaml:"algorithms"`
	// The claim that decides about the role. Dots lead into objects, as in `realm_access.roles`.
	Claim string `yaml:"claim"`
	// Roles by the values of that claim, as in `sluice-admins=admin`. Of several, the highest counts.
	Roles []string `yaml:"roles" zero:"none"`
}

func defaultHTTPAuth() HTTPAuthConfig {
	return HTTPAuthConfig{Anonymous: auth.Admin, JWT: HTTPJWTConfig{Algorithms: []string{"RS256", "ES256"}, Claim: "roles"}}
}

func (c *HTTPJWTConfig) verifier() jwt.Config {
	return jwt.Config{Issuer: c.Issuer, Audience: c.Audience, AudienceClaim: c.AudienceClaim, Keys: c.Keys, Algorithms: c.Algorithms}
}

func (c *HTTPConfig) validateAuth(problem problems) {
	a := &c.Auth
	if !slices.Contains(auth.Roles, a.Anonymous) {
		problem("http.auth.anonymous", "%q is no role: use none, telemetry, viewer, operator or admin", a.Anonymous)
	}
	for _, t := range [][2]string{{"admin_token", a.AdminToken}, {"viewer_token", a.ViewerToken}} {
		if t[1] != "" && (len(t[1]) < token.GivenMin || strings.ContainsFunc(t[1], func(r rune) bool { return r <= ' ' || r > '~' })) {
			problem("http.auth."+t[0], "is no token: use at least %d random characters of ASCII, without a space or the end of a line (openssl rand -hex 16)", token.GivenMin)
		}
	}
	if a.AdminToken != "" && a.AdminToken == a.ViewerToken {
		problem("http.auth.viewer_token", "is the same as http.auth.admin_token: use another one")
	}
	if _, err := grants(a.Certificates); err != nil {
		problem("http.auth.certificates", "%v", err)
	}
	if len(a.Certificates) > 0 && (c.TLS.ClientAuth == tlsfiles.ClientAuthNone || c.TLS.ClientAuth == "") {
		problem("http.auth.certificates", "nobody shows one: set http.tls.client_auth to optional or required")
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
		problem("http.auth.jwt.roles", "nobody gets a role: name a claim, and the roles of its values")
	}
}

// grants reads a list of NAME=ROLE.
func grants(list []string) (map[string]auth.Role, error) {
	out := map[string]auth.Role{}
	for _, one := range list {
		i := strings.LastIndexByte(one, '=')
		if i < 1 || !slices.Contains(auth.Roles, auth.Role(one[i+1:])) {
			return nil, fmt.Errorf("%q gives no role: write alice=admin; the roles are telemetry, viewer, operator and admin", one)
		}
		out[one[:i]] = auth.Role(one[i+1:])
	}
	return out, nil
}

// open says what everybody may do with the API, and how to change that.
func (c *HTTPConfig) open() []string {
	if !c.Auth.Anonymous.May(auth.Operator) {
		return nil
	}
	who := "who reaches it"
	if c.TLS.ClientAuth == tlsfiles.ClientAuthRequired {
		who = "with a certificate of http.tls.client_ca"
	}
	return []string{fmt.Sprintf("the HTTP API is open: everybody %s has the role %s. To close it, make a token (sluice token create NAME --role admin), then set http.auth.anonymous to none", who, c.Auth.Anonymous)}
}
