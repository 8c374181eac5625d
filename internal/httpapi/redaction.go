package httpapi

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/redact"
)

// Redaction hides the secrets in settings that a route returns as they are stored.
type Redaction struct {
	// Role may change the settings, and reads them whole.
	Role rbac.Role
	// Known returns the secrets that a YAML document declares. It may be nil.
	Known func(text string, fields redact.Fields) []string
}

// Redact gives the GET routes of some paths a redaction.
func (s *Server) Redact(redaction Redaction, paths ...string) {
	for _, path := range paths {
		s.redactions["GET "+path] = redaction
	}
}

// HasRole reports whether the sender of a request has all permissions of a role.
func (s *Server) HasRole(r *http.Request, role rbac.Role) bool {
	who := s.Who(r)
	return who.Role.May(role) && who.Scope == nil
}

// redacting wraps the handler of a route if the caller may not read its secrets.
func (s *Server) redacting(r *http.Request, pattern string, next http.Handler) http.Handler {
	redaction, listed := s.redactions[pattern]
	if !listed || s.HasRole(r, redaction.Role) {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		held := &heldBody{ResponseWriter: w}
		next.ServeHTTP(held, r)
		text := held.body.String()
		var known []string
		fields := redact.Fields(s.deps.Settings.SecretFields())
		if strings.Contains(w.Header().Get("Content-Type"), "json") {
			var value any
			decoder := json.NewDecoder(&held.body)
			decoder.UseNumber()
			_ = decoder.Decode(&value)                                        // the route has encoded it
			_ = MarshalBody(w, fields.Value(value, redact.Hide, redact.Hide)) // the client is gone if this fails
			return
		}
		if redaction.Known != nil {
			known = redaction.Known(text, fields)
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
