package server

import (
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/features/audit"
)

// recorded serves a request. If its route needs an operator or an administrator and changes something, that is in the
// audit log before it happens, and its outcome after.
func (s *Server) recorded(w http.ResponseWriter, r *http.Request, pattern string, next http.Handler) {
	s.record(w, r, pattern, s.acts[pattern], next)
}

// record serves a request as an act of the audit log, unless op is nil.
func (s *Server) record(w http.ResponseWriter, r *http.Request, pattern string, op *huma.Operation, next http.Handler) {
	var who auth.Principal
	if op != nil {
		who = s.who(r)
		infoOf(r.Context()).user = who.Name
		if who.Name == "" {
			infoOf(r.Context()).recheck = func() *httpauth.Refusal { return s.refusal(r) }
		}
	}
	if op == nil || s.backend.Audit == nil {
		next.ServeHTTP(w, r)
		return
	}
	in := infoOf(r.Context())
	act := s.actOf(r, pattern)
	act.Who, act.Action, act.Details = who, op.OperationID, map[string]string{}
	for _, p := range op.Parameters {
		if value := r.URL.Query().Get(p.Name); p.In == "query" && value != "" {
			act.Details[p.Name] = value
		}
	}
	var err error
	if in.entry, err = s.backend.Audit.Begin(act); err != nil {
		writeProblem(w, newProblem(http.StatusServiceUnavailable, "request not executed because %v: try another node", err))
		return
	}
	ended := false
	defer func() {
		if !ended { // a panic, which goes on to the outermost handler
			in.entry.End(audit.Failed, "internal error; see the node's log")
		}
	}()
	next.ServeHTTP(w, r)
	ended = true
	switch status := in.res.status; {
	case status < http.StatusBadRequest:
		in.entry.End(audit.Done, "")
	case status < http.StatusInternalServerError && status != statusClientClosed:
		in.entry.End(audit.Refused, in.cause)
	default:
		in.entry.End(audit.Failed, in.cause)
	}
}

// noteRefusal records that somebody may not use a route. A node that cannot tell yet refuses nobody.
func (s *Server) noteRefusal(r *http.Request, pattern string, refusal *httpauth.Refusal) {
	if refusal.Status == http.StatusServiceUnavailable {
		return
	}
	act := s.actOf(r, pattern)
	act.Action, act.Target = "http-request", pattern
	if refusal.Status == http.StatusForbidden {
		act.Who = s.who(r)
	}
	s.backend.Audit.Refuse(act, refusal.Text)
}

func (s *Server) who(r *http.Request) auth.Principal {
	if s.backend.Guard == nil {
		return auth.Principal{}
	}
	return s.backend.Guard.Who(r)
}

// actOf is something that is done with what the path of a request names.
func (s *Server) actOf(r *http.Request, pattern string) audit.Act {
	a := audit.Act{From: r.RemoteAddr}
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
