// Package httpauth decides who may use a route of the HTTP API: by a token of the cluster, its AWS signature, a JWT, a
// client certificate, or with what everybody may do.
//
// A [Guard] never writes what it is shown, not into a log, an error or a metric. It has no goroutine. Who shows bad
// tokens again and again waits for each answer; the others at the same address do not.
//
// All methods may be called from any goroutine.
package httpauth

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
	"github.com/sluice-iot/sluice/internal/auth/sigv4"
	"github.com/sluice-iot/sluice/internal/auth/slowdown"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// Config says who has which role.
type Config struct {
	Anonymous    rbac.Role            // who shows nothing; with auth.Admin nothing is checked
	Certificates map[string]rbac.Role // by common name
	Claim        string               // of a JWT, whose values are in Claims
	Claims       map[string]rbac.Role // the highest counts
	// Settled reports whether this node knows all tokens of the cluster.
	Settled func() bool
	// CurrentAnonymous, unless nil, replaces Anonymous for each request. It may wait.
	CurrentAnonymous func(context.Context) rbac.Role
	// CurrentCertificates, unless nil, replaces Certificates for each request.
	CurrentCertificates func() map[string]rbac.Role
	// Unauthenticated, unless nil, is called for a request that only the anonymous role admits.
	Unauthenticated func(*http.Request)
	// Mapping, unless nil, replaces Claim and Claims.
	Mapping *ClaimMapping
	// Bearer, unless nil, replaces Mapping. It gets the verified claims of a JWT, and may refuse them.
	Bearer func(jwt.Claims) (auth.Principal, error)
	// Session, unless nil, verifies a credential that begins with SessionPrefix.
	Session func(credential string, now time.Time) (auth.Principal, error)
}

// SessionPrefix begins the credential of a console login with OIDC.
const SessionPrefix = "sluice-session."

// Guard knows who may do what.
type Guard struct {
	cfg    Config
	tokens *token.Tokens
	issuer *jwt.Verifier
	slow   *slowdown.Slowdown
}

// New makes a guard; issuer nil takes no JWT.
func New(logger *slog.Logger, cfg Config, tokens *token.Tokens, issuer *jwt.Verifier) *Guard {
	return &Guard{cfg: cfg, tokens: tokens, issuer: issuer, slow: slowdown.New(logger, "invalid tokens")}
}

// Refusal is what somebody is told who may not use a route.
type Refusal struct {
	Status     int // 401, 403, 429 or 503
	Text       string
	Shown      bool // something that does not count
	RetryAfter time.Duration
}

// Allow returns nil if whoever sends the request has a role. It may wait for the keys of an issuer, and before it
// refuses.
func (g *Guard) Allow(r *http.Request, need rbac.Role) *Refusal {
	if need == rbac.Anybody || g.anonymous(r).May(need) {
		g.noteUse(r, need)
		return nil
	}
	who, err := g.identify(r)
	switch {
	case err == nil && who.Role.May(need):
		return nil
	case errors.Is(err, token.ErrUnknown) && !g.cfg.Settled():
		return &Refusal{Status: http.StatusServiceUnavailable, RetryAfter: 2 * time.Second,
			Text: "this node has not joined the cluster yet and may not know all tokens: retry, use another node, or use the token in " + token.OwnFile + " in its data directory"}
	case errors.Is(err, clock.ErrUnknown):
		return &Refusal{Status: http.StatusServiceUnavailable, RetryAfter: 2 * time.Second,
			Text: err.Error() + ": try another node, or use the token in " + token.OwnFile + " in its data directory"}
	case errors.Is(err, jwt.ErrNoKeys):
		return &Refusal{Status: http.StatusServiceUnavailable, Text: err.Error(), RetryAfter: 10 * time.Second}
	case err != nil:
		addr, _ := netip.ParseAddrPort(r.RemoteAddr)
		if late := g.slow.Wait(r.Context(), addr.Addr()); late > 0 {
			return &Refusal{Status: http.StatusTooManyRequests, Text: "too many invalid tokens from this address: check the token", RetryAfter: late}
		}
		return &Refusal{Status: http.StatusUnauthorized, Text: err.Error(), Shown: true}
	case who == auth.Principal{} && g.cfg.Anonymous.May(need) && !g.cfg.Settled():
		return &Refusal{Status: http.StatusServiceUnavailable, RetryAfter: time.Second,
			Text: "this node has not joined the cluster yet, which may require a token: retry, or use the token in " + token.OwnFile + " in its data directory"}
	case who == auth.Principal{}:
		return &Refusal{Status: http.StatusUnauthorized, Text: "a token is required: send the header Authorization: Bearer TOKEN. Create one with sluice token create"}
	}
	return &Refusal{Status: http.StatusForbidden, Text: fmt.Sprintf("this requires the role %s, but %s has the role %s: ask an administrator", need, who.Name, who.Role)}
}

func (g *Guard) anonymous(r *http.Request) rbac.Role {
	if g.cfg.CurrentAnonymous != nil {
		return g.cfg.CurrentAnonymous(r.Context())
	}
	return g.cfg.Anonymous
}

func (g *Guard) certificates() map[string]rbac.Role {
	if g.cfg.CurrentCertificates != nil {
		return g.cfg.CurrentCertificates()
	}
	return g.cfg.Certificates
}

// noteUse records whether an admitted request has a credential, which an administrator wants to know before closing the API.
// It verifies only the cluster's tokens, because other checks may wait.
func (g *Guard) noteUse(r *http.Request, need rbac.Role) {
	shown := credential(r)
	who, _ := g.tokens.Find(shown, clock.Now())
	certified := r.TLS != nil && len(r.TLS.VerifiedChains) > 0 && g.certificates()[r.TLS.VerifiedChains[0][0].Subject.CommonName].May(need)
	authenticated := who.Role.May(need) || certified || g.isSession(shown) || sigv4.Signed(r) || g.issuer != nil && jwt.Is(shown)
	if !authenticated && g.cfg.Unauthenticated != nil {
		g.cfg.Unauthenticated(r)
	}
}

// Who is it that sends a request, as far as that is known: everybody has the role of those who show nothing.
func (g *Guard) Who(r *http.Request) auth.Principal {
	who, err := g.identify(r)
	if err != nil || who == (auth.Principal{}) {
		return auth.Principal{Role: g.anonymous(r), Credential: "none"}
	}
	return who
}

// identify tells who sends a request, the zero Principal for somebody who shows nothing.
func (g *Guard) identify(r *http.Request) (auth.Principal, error) {
	if once, prepared := r.Context().Value(identityKey{}).(func() (auth.Principal, error)); prepared {
		return once()
	}
	return g.authenticate(r)
}

func (g *Guard) isSession(shown string) bool {
	return g.cfg.Session != nil && strings.HasPrefix(shown, SessionPrefix)
}

type identityKey struct{}

// Scope returns the restrictions of a request's credential, or nil. They apply even if anonymous requests may do more.
func (g *Guard) Scope(r *http.Request) *rbac.Scope {
	if credential(r) == "" && !sigv4.Signed(r) {
		return nil
	}
	who, _ := g.identify(r) // Allow treats an invalid credential as anonymous, or refuses it
	return who.Scope
}

func (g *Guard) authenticate(r *http.Request) (auth.Principal, error) {
	if sigv4.Signed(r) {
		return g.signed(r)
	}
	shown := credential(r)
	if shown == "" && (r.TLS == nil || len(r.TLS.VerifiedChains) == 0) {
		return auth.Principal{}, nil
	}
	if who, ok := g.tokens.Local(shown); ok {
		who.Credential = "token"
		return who, nil
	}
	now, err := clock.Agreed(r.Context())
	switch {
	case err != nil:
		return auth.Principal{}, err
	case shown == "":
		return g.certificate(r.TLS.VerifiedChains, now)
	case g.isSession(shown):
		return g.cfg.Session(shown, now)
	case token.Is(shown) || g.issuer == nil:
		who, err := g.tokens.Find(shown, now)
		if err == nil {
			who.Credential = "token"
		}
		return who, err
	}
	claims, err := g.issuer.Verify(r.Context(), shown, now)
	if err != nil {
		return auth.Principal{}, err
	}
	if g.cfg.Bearer != nil {
		return g.cfg.Bearer(claims)
	}
	return cmp.Or(g.cfg.Mapping, &ClaimMapping{RoleClaim: g.cfg.Claim, Roles: g.cfg.Claims}).Principal(claims), nil
}

// certificate checks the validity period again: a connection can outlive it, and the handshake may have come
// before the node knew the time.
func (g *Guard) certificate(chains [][]*x509.Certificate, now time.Time) (auth.Principal, error) {
	name := chains[0][0].Subject.CommonName
	invalid := func(c *x509.Certificate) bool { return now.Before(c.NotBefore) || now.After(c.NotAfter) }
	if !slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool { return !slices.ContainsFunc(chain, invalid) }) {
		return auth.Principal{}, fmt.Errorf("the certificate of %q or its issuer has expired, or is not valid yet", name)
	}
	if role, ok := g.certificates()[name]; ok {
		return auth.Principal{Name: name, Role: role, Credential: "certificate"}, nil
	}
	return auth.Principal{Name: fmt.Sprintf("the certificate of %q", name), Role: rbac.None, Credential: "certificate"}, nil
}

// credential is what a request shows: a bearer token, or a password, whoever the user. Clients of InfluxDB 2 call the
// first one Token, and some of InfluxDB 1 have the second one in the query.
func credential(r *http.Request) string {
	scheme, value, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	switch strings.ToLower(scheme) {
	case "bearer", "token":
		return strings.TrimSpace(value)
	case "basic":
		user, password, _ := r.BasicAuth()
		if password == "" {
			return user
		}
		return password
	}
	if r.URL.Path == "/write" || r.URL.Path == "/query" {
		return r.URL.Query().Get("p")
	}
	return ""
}

// HasClusterCredential reports whether a request shows a token of the cluster or an AWS signature, valid or not.
func HasClusterCredential(r *http.Request) bool { return token.Is(credential(r)) || sigv4.Signed(r) }

// Require is Allow without the role of anonymous requests.
func (g *Guard) Require(r *http.Request, need rbac.Role) *Refusal {
	closed := *g
	closed.cfg.Anonymous = rbac.None
	closed.cfg.CurrentAnonymous = nil
	return closed.Allow(r, need)
}
