package httpapi

import (
	"net/http"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
)

// Pages are for people, at addresses that the API does not have. They are implemented by *console.Console.
type Pages interface {
	// Page finds what answers a request that is for no route of the API, nil if the API is to say that there is none.
	// route is one of a bounded set, for metrics. No role has been checked.
	Page(r *http.Request) (h http.Handler, route string)
}

// Mount adds pages. It is called before the server answers.
func (s *Server) Mount(p Pages) { s.pages = p }

// Who is it that sends a request, as far as that is known. Whoever shows nothing that counts has no name.
func (s *Server) Who(r *http.Request) auth.Principal {
	return s.deps.Guard.Who(r)
}

// Allow returns nil if whoever asks for a page has a role. As for a route, a refusal is in the audit log, and bad tokens
// are answered slowly.
func (s *Server) Allow(r *http.Request, need rbac.Role) *httpauth.Refusal {
	refusal := s.deps.Guard.Allow(r, need)
	if refusal != nil {
		s.RecordRefusal(r, infoOf(r.Context()).route, refusal)
	}
	return refusal
}

// servePage reports whether the request was for a page.
func (s *Server) servePage(w http.ResponseWriter, r *http.Request) bool {
	if s.pages == nil {
		return false
	}
	h, route := s.pages.Page(r)
	if h == nil {
		return false
	}
	infoOf(r.Context()).route = route
	h.ServeHTTP(w, r)
	return true
}
