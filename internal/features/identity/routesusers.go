package identity

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) userRoutes() {
	s.RegisterAction(rbac.Admin, huma.Operation{
		OperationID: "log-out-user", Method: http.MethodPost, Path: "/api/v1/users/{name}/logout",
		Summary:    "End the console logins and JWTs of a user of the identity provider",
		Parameters: []*huma.Param{httpapi.PathParam("name", "name or subject of the user, as in the audit log")},
	}, func(ctx context.Context, p *httpapi.Params) error { return s.service.LogOut(ctx, p.Path("name")) })
}
