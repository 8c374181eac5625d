package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

func (s *Server) userRoutes() {
	s.act(rbac.Admin, huma.Operation{
		OperationID: "log-out-user", Method: http.MethodPost, Path: "/api/v1/users/{name}/logout",
		Summary:    "End the console logins and JWTs of a user of the identity provider",
		Parameters: []*huma.Param{pathParam("name", "name or subject of the user, as in the audit log")},
	}, func(ctx context.Context, p *params) error { return s.backend.Tokens.LogOut(ctx, p.path("name")) })
}
