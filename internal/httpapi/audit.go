package httpapi

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
)

// Act is a request as the audit log records it.
type Act struct {
	Who     auth.Principal
	From    string // IP address
	Action  string
	Target  string
	Details map[string]string // never a secret
}

// Auditor writes the audit log.
type Auditor interface {
	// Begin returns when the act is on disk.
	Begin(Act) (AuditEntry, error)
	// Record notes an act that has succeeded.
	Record(Act)
	// Refuse notes a refusal. It does not block.
	Refuse(act Act, cause string)
}

// AuditEntry is an act that has begun.
type AuditEntry interface {
	Detail(map[string]string)
	// End records the HTTP status of the response.
	End(status int, cause string)
}

// AuditFields names the fields of a type of request body that the audit log records. They must include no secret.
func AuditFields[Body any](s *Server, fields func(*Body) map[string]string) {
	s.auditFields[reflect.TypeFor[*Body]()] = func(body any) map[string]string { return fields(body.(*Body)) }
}

func (s *Server) auditBody(ctx context.Context, body any) {
	if fields := s.auditFields[reflect.TypeOf(body)]; fields != nil {
		AuditDetails(ctx, fields(body))
	}
}

// AuditDetails adds fields to the record of a request, if it has one.
func AuditDetails(ctx context.Context, details map[string]string) {
	if entry := infoOf(ctx).entry; entry != nil {
		entry.Detail(details)
	}
}

// OmitFromAudit keeps the requests of a route out of the audit log.
func (s *Server) OmitFromAudit(pattern string) { delete(s.acts, pattern) }

// RecordAct records a further act that a request has carried out.
func (s *Server) RecordAct(act Act) { s.deps.Audit.Record(act) }

// recorded serves a request. If its route needs an operator or an administrator and changes something, that is in the
// audit log before it happens, and its outcome after.
func (s *Server) recorded(w http.ResponseWriter, r *http.Request, pattern string, next http.Handler) {
	s.Audited(w, r, pattern, s.acts[pattern], next)
}

// Audited serves a request as an act of the audit log, unless op is nil.
func (s *Server) Audited(w http.ResponseWriter, r *http.Request, pattern string, op *huma.Operation, next http.Handler) {
	var who auth.Principal
	if op != nil {
		who = s.Who(r)
		infoOf(r.Context()).user = who.Name
		if who.Name == "" {
			infoOf(r.Context()).recheck = func() *httpauth.Refusal { return s.Refusal(r) }
		}
	}
	if op == nil {
		next.ServeHTTP(w, r)
		return
	}
	in := infoOf(r.Context())
	act := s.ActOf(r, pattern)
	act.Who = who
	act.Action = op.OperationID
	act.Details = map[string]string{}
	for _, p := range op.Parameters {
		if value := r.URL.Query().Get(p.Name); p.In == "query" && value != "" {
			act.Details[p.Name] = value
		}
	}
	var err error
	if in.entry, err = s.deps.Audit.Begin(act); err != nil {
		WriteProblem(w, Problemf(http.StatusServiceUnavailable, "request not executed because %v: try another node", err))
		return
	}
	ended := false
	defer func() {
		if !ended { // a panic, which goes on to the outermost handler
			in.entry.End(http.StatusInternalServerError, "internal error; see the node's log")
		}
	}()
	next.ServeHTTP(w, r)
	ended = true
	in.entry.End(cmp.Or(in.res.status, http.StatusOK), in.cause)
}

// RecordRefusal records that somebody may not use a route. A node that cannot tell yet refuses nobody.
func (s *Server) RecordRefusal(r *http.Request, pattern string, refusal *httpauth.Refusal) {
	if refusal.Status == http.StatusServiceUnavailable {
		return
	}
	act := s.ActOf(r, pattern)
	act.Action, act.Target = "http-request", pattern
	if refusal.Status == http.StatusForbidden {
		act.Who = s.Who(r)
	}
	s.deps.Audit.Refuse(act, refusal.Text)
}

// ActOf is something that is done with what the path of a request names.
func (s *Server) ActOf(r *http.Request, pattern string) Act {
	a := Act{From: r.RemoteAddr}
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		a.From = host
	}
	_, path, _ := strings.Cut(pattern, " ")
	names, values := strings.Split(path, "/"), strings.Split(r.URL.EscapedPath(), "/")
	var target []string
	for i, name := range names {
		if strings.HasPrefix(name, "{") && i < len(values) {
			value, _ := url.PathUnescape(values[i]) // it has been parsed already
			target = append(target, value)
		}
	}
	a.Target = strings.Join(target, " ")
	return a
}
