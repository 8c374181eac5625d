package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"sync"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/auth/sigv4"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
)

// signedBytesMin has room for the largest shadow.
const signedBytesMin = 2 << 20

// Guard decides who may use a route. It is implemented by *httpauth.Guard.
type Guard interface {
	// Allow returns nil if whoever sends the request has the role. It may wait, and does not read the body.
	Allow(r *http.Request, need rbac.Role) *httpauth.Refusal
	// Who sends a request, as far as that is known.
	Who(r *http.Request) auth.Principal
	// Require is Allow without the anonymous role: it judges a credential even if the API is open.
	Require(r *http.Request, need rbac.Role) *httpauth.Refusal
	// Scope returns the limits of the sender's credential, or nil if it has none.
	Scope(r *http.Request) *rbac.Scope
	// Prepare returns a request whose signature can be verified. A signature covers a body of up to bytesMax.
	Prepare(r *http.Request, bytesMax int64) *http.Request
}

// Prepared is the request as the Guard needs it. The body of a signed request may be as long as a message or a shadow.
func (s *Server) Prepared(r *http.Request) *http.Request {
	return s.deps.Guard.Prepare(r, int64(max(s.Config.MessageBytesMax, signedBytesMin)))
}

// Refusal says why the sender of a request may not use its route, nil if that is allowed. A route without a role is
// for nobody.
func (s *Server) Refusal(r *http.Request) *httpauth.Refusal {
	refusal := s.roleRefusal(r)
	action := s.access[infoOf(r.Context()).route].Action
	if refusal != nil && refusal.Status == http.StatusForbidden && action.NeedsGrant() {
		return GrantRefusal(action)
	}
	return refusal
}

// GrantRefusal refuses a token that does not list an action.
func GrantRefusal(action rbac.Permission) *httpauth.Refusal {
	text := fmt.Sprintf("only admins may %[1]s, unless they grant it: ask for a token from sluice token create NAME --role %[2]s --allow read,%[1]s", action, action.Role())
	return &httpauth.Refusal{Status: http.StatusForbidden, Text: text}
}

// Granted reports whether the sender of a request has an action that needs a grant. It may wait, as Guard.Allow does.
func (s *Server) Granted(r *http.Request, action rbac.Permission) bool {
	if scope := s.deps.Guard.Scope(r); scope != nil {
		return scope.Grants(action)
	}
	return s.deps.Guard.Allow(r, rbac.Admin) == nil
}

// SetRoleRule lets a request decide which role it needs. The rule returns "" for the role of the route.
func (s *Server) SetRoleRule(pattern string, rule func(*http.Request) rbac.Role) {
	s.roleRules[pattern] = rule
}

func (s *Server) roleRefusal(r *http.Request) *httpauth.Refusal {
	need := s.roles[infoOf(r.Context()).route]
	if rule := s.roleRules[RouteOf(r.Context())]; rule != nil {
		need = cmp.Or(rule(r), need)
	}
	if s.deps.Guard.Scope(r) != nil {
		return s.scopeRefusal(r, need)
	}
	return s.deps.Guard.Allow(r, need)
}

// refuse answers in the form that the clients of a route read.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, pattern string, refusal *httpauth.Refusal) {
	p := RefusalProblem(refusal)
	if sigv4.Signed(r) {
		s.FailThing(w, r, p)
		return
	}
	if p.Status == http.StatusUnauthorized {
		challenge := `Bearer realm="sluice"`
		if refusal.Shown {
			challenge += `, error="invalid_token"`
		}
		w.Header()["Www-Authenticate"] = []string{challenge, `Basic realm="sluice"`} // a browser asks for the password
	}
	if form, ok := s.forms[pattern]; ok {
		maps.Copy(w.Header(), p.GetHeaders())
		httpingest.WriteInflux(w, p.Status, form(p.Status, p.Detail))
		return
	}
	WriteProblem(w, p)
}

// roleCheck decides about a request on a route for devices, if its sender turns out to be no device.
type roleCheck struct {
	s       *Server
	r       *http.Request
	need    rbac.Role
	Refusal func() *httpauth.Refusal // asks the Guard once, since a bad token is throttled each time
}

// CheckRole returns a check of the role that runs when it is first needed.
func (s *Server) CheckRole(r *http.Request, need rbac.Role) roleCheck {
	return roleCheck{s, r, need, sync.OnceValue(func() *httpauth.Refusal {
		if s.deps.Guard.Scope(r) != nil {
			return s.deps.Guard.Require(r, need)
		}
		return s.deps.Guard.Allow(r, need)
	})}
}

func (c roleCheck) Open() bool { return c.Refusal() == nil }

// Explain replaces the refusal of a device with the Guard's if the sender has shown the credential of a person or program,
// and records it in the audit log.
func (c roleCheck) Explain(err error) error {
	var refused *TopicError
	if !errors.As(err, &refused) || refused.Status != http.StatusUnauthorized && refused.Status != http.StatusForbidden {
		return err
	}
	if who := c.s.Who(c.r); (who.Name == "" || who.Role == rbac.None) && !httpauth.HasClusterCredential(c.r) {
		return err
	}
	refusal := c.Refusal()
	if refusal == nil {
		refusal = c.s.deps.Guard.Require(c.r, c.need)
	}
	if refusal == nil {
		return err
	}
	c.s.RecordRefusal(c.r, infoOf(c.r.Context()).route, refusal)
	return RefusalProblem(refusal)
}

// RefusalProblem returns the response to a refusal.
func RefusalProblem(refusal *httpauth.Refusal) *v1.Problem {
	p := Problemf(refusal.Status, "%s", refusal.Text)
	p.RetryAfter = refusal.RetryAfter
	return p
}

// Recheck repeats the role check of the request that a context belongs to, if that is an anonymous change. While it waited for
// its body or a quorum, the node may have learned that the cluster is closed.
func Recheck(ctx context.Context) error {
	if recheck := infoOf(ctx).recheck; recheck != nil {
		if refusal := recheck(); refusal != nil {
			return RefusalProblem(refusal)
		}
	}
	return nil
}
