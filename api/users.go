package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/auth"
)

// Users is an optional extension of Tokens, for the users of an identity provider.
type Users interface {
	// LogOut ends the console logins and JWTs that a user has so far. It returns when no reachable node accepts them.
	LogOut(ctx context.Context, user string) error
}

func (s *Server) userRoutes() {
	users := s.backend.Abilities.Users
	if users == nil {
		return
	}
	s.act(auth.Admin, huma.Operation{
		OperationID: "log-out-user", Method: http.MethodPost, Path: "/api/v1/users/{name}/logout",
		Summary:    "End the console logins and JWTs of a user of the identity provider",
		Parameters: []*huma.Param{pathParam("name", "name or subject of the user, as in the audit log")},
	}, func(ctx context.Context, p *params) error { return users.LogOut(ctx, p.path("name")) })
}
