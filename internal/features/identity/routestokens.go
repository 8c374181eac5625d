package identity

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) tokenRoutes() {
	s.userRoutes()
	const path = "/api/v1/tokens"
	httpapi.Register(s.Server, rbac.Admin, huma.Operation{
		OperationID: "tokens", Method: http.MethodGet, Path: path, Summary: "List API tokens, without their secrets", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *httpapi.Params) (v1.TokenList, error) {
		list, err := s.service.Tokens(ctx)
		return v1.TokenList{Tokens: httpapi.NotNil(list)}, err
	})
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "create-token", Method: http.MethodPost, Path: path, Summary: "Create an API token; its secret is shown only once", DefaultStatus: http.StatusCreated,
	}, func(ctx context.Context, req *v1.TokenRequest) (v1.NewToken, error) {
		return s.service.CreateToken(ctx, *req)
	})
	s.RegisterAction(rbac.Admin, huma.Operation{
		OperationID: "revoke-token", Method: http.MethodDelete, Path: path + "/{name}", Summary: "Revoke a token on all nodes",
		Parameters: []*huma.Param{httpapi.PathParam("name", "token name")},
	}, func(ctx context.Context, p *httpapi.Params) error { return s.service.RevokeToken(ctx, p.Path("name")) })
}
