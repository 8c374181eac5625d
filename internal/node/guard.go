package node

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
	"github.com/sluice-iot/sluice/internal/control/health"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
	"github.com/sluice-iot/sluice/internal/features/identity/sso"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// openGuard makes what decides who may use the API.
func (n *node) openGuard(ctx context.Context) (*httpauth.Guard, error) {
	c := n.cfg.HTTP.Auth
	certificates, err := grants(c.Certificates)
	if err != nil {
		return nil, err
	}
	mapping, err := claimMapping(c.JWT.Claim, c.JWT.Roles, c.JWT.GroupsClaim, c.JWT.Groups, c.JWT.NameClaims)
	if err != nil {
		return nil, err
	}
	n.tokens.Give(c.AdminToken, rbac.Admin)
	n.tokens.Give(c.ViewerToken, rbac.Viewer)
	n.alarms.RegisterOwn(health.Coded(alarm.AccessKeyUnusable, n.tokens.KeyTroubles))
	var issuer *jwt.Verifier
	if c.JWT.Issuer != "" {
		if issuer, err = jwt.New(n.logger, c.JWT.verifier()); err != nil {
			return nil, err
		}
		n.running.Go(func() { issuer.Run(ctx) })
		n.alarms.RegisterOwn(health.Coded(alarm.IssuerUnreachable, issuer.Troubles))
	}
	n.alarms.Register(func() []alarm.Alarm { return n.tokens.AlarmDetails(clock.Now()) }) // the same on all nodes
	n.settings.Follow()                                                                   // the tokens of before the start count at once
	cfg := httpauth.Config{
		Anonymous: n.cfg.anonymousRole(), Certificates: certificates, Mapping: mapping,
		CurrentAnonymous: n.anonymous,
		Unauthenticated:  n.noteUnauthenticated,
		Settled:          func() bool { return n.joined.Load() != nil },
		Bearer: func(claims jwt.Claims) (auth.Principal, error) {
			if err := n.checkTrust(sectionHTTPJWT); err != nil {
				return auth.Principal{}, err
			}
			return n.people.Bearer(n.mappingInForce(sectionHTTPJWT, mapping), claims)
		},
		CurrentCertificates: func() map[string]rbac.Role { return n.certificatesInForce(certificates) },
	}
	if c.OIDC.Issuer != "" {
		if err := n.openSignOn(&c.OIDC); err != nil {
			return nil, err
		}
		cfg.Session = func(credential string, now time.Time) (auth.Principal, error) {
			if err := n.checkTrust(sectionOIDC); err != nil {
				return auth.Principal{}, err
			}
			return n.signOn.Verify(credential, now)
		}
	}
	return httpauth.New(n.logger, cfg, n.tokens, issuer), nil
}

func (n *node) openSignOn(c *HTTPOIDCConfig) error {
	mapping, err := claimMapping(c.Claim, c.Roles, c.GroupsClaim, c.Groups, c.NameClaims)
	if err != nil {
		return err
	}
	n.signOn = sso.New(sso.Config{
		Issuer: c.Issuer, ClientID: c.ClientID, ClientSecret: c.ClientSecret, RedirectURL: c.RedirectURL, Scopes: c.Scopes,
		Mapping: mapping, Lifetime: c.Session, Secrets: []string{n.cfg.Cluster.Secret, n.cfg.Cluster.OtherSecret},
		People: &n.people, Record: n.recordLogout,
		CurrentMapping: func() *httpauth.ClaimMapping { return n.mappingInForce(sectionOIDC, mapping) },
	}, n.audit)
	return nil
}

func (n *node) recordLogout(ctx context.Context, user string, l people.Logout) error {
	return n.services.identity.RecordLogout(ctx, user, l)
}

// grantsAccess reports whether a token or a login can be limited to a group.
func (n *node) grantsAccess(group string) bool {
	mapped := slices.Concat(n.cfg.HTTP.Auth.JWT.Groups, n.cfg.HTTP.Auth.OIDC.Groups)
	return n.tokens.UsesGroup(group) || n.people.UsesGroup(group) || slices.ContainsFunc(mapped, func(item string) bool { return strings.HasSuffix(item, "="+group) })
}
