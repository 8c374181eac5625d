package server

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/lib/redact"
)

// redacted lists the routes that return settings as stored, with the role that may change those. Other callers get them without
// embedded secrets.
var redacted = map[string]rbac.Role{
	"GET /api/v1/provisioning-templates/{name}": rbac.Admin,
	"GET /api/v1/policies/{name}":               rbac.Admin,
	"GET /api/v1/receivers":                     rbac.Admin,
	"GET /api/v1/mappings/{name}":               rbac.Operator,
	"GET /api/v1/rules":                         rbac.Operator,
	"GET /api/v1/rules/{name}":                  rbac.Operator,
	"GET /api/v1/dashboards":                    rbac.Operator,
	"GET /api/v1/dashboards/{name}":             rbac.Operator,
}

func (s *Server) secretFields() redact.Fields {
	if s.backend.Settings != nil {
		return s.backend.Settings.SecretFields()
	}
	return nil
}

// hasRole reports whether the sender of a request has all permissions of a role.
func (s *Server) hasRole(r *http.Request, role rbac.Role) bool {
	who := s.Who(r)
	return who.Role.May(role) && who.Scope == nil
}

// redacting wraps the handler of a route if the caller may not read its secrets.
func (s *Server) redacting(r *http.Request, pattern string, next http.Handler) http.Handler {
	if role, listed := redacted[pattern]; !listed || s.hasRole(r, role) {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		held := &heldBody{ResponseWriter: w}
		next.ServeHTTP(held, r)
		text := held.body.String()
		var known []string
		fields := s.secretFields()
		if strings.Contains(w.Header().Get("Content-Type"), "json") {
			var value any
			decoder := json.NewDecoder(&held.body)
			decoder.UseNumber()
			_ = decoder.Decode(&value)                                        // the route has encoded it
			_ = marshalBody(w, fields.Value(value, redact.Hide, redact.Hide)) // the client is gone if this fails
			return
		}
		if strings.Contains(pattern, "/provisioning-templates/") {
			known = provision.DeclaredSecrets(text, fields)
		}
		_, _ = io.WriteString(w, fields.Text(text, known, redact.Hide)) // the client is gone if this fails
	})
}

// heldBody passes on the status and the headers, and keeps the body.
type heldBody struct {
	http.ResponseWriter
	body bytes.Buffer
}

func (h *heldBody) Write(p []byte) (int, error) { return h.body.Write(p) }

// gatewaySecret matches a password or its hash, or a URL with a user, in the shadow of a gateway. The configuration is withheld
// instead of redacted, because clients compare its digest with the agent's.
var gatewaySecret = regexp.MustCompile(`password(_hash)?[\\"']*\s*:|://[^\s/"]+@|\w:[^\s/"]+@|PRIVATE KEY`)
