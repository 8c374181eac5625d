package identity

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) authorityRoutes() {
	const path = "/api/v1/authority"
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "authority", Method: http.MethodGet, Path: path, Summary: "Get the cluster's certificate authority (CA)", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *httpapi.Params) (v1.AuthorityInfo, error) {
			return s.service.Authority(ctx)
		})
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "create-authority", Method: http.MethodPost, Path: path, Summary: "Create or import the cluster CA", DefaultStatus: http.StatusCreated,
	}, func(ctx context.Context, req *v1.AuthorityRequest) (v1.AuthorityInfo, error) {
		if err := s.service.CreateAuthority(ctx, *req); err != nil {
			return v1.AuthorityInfo{}, err
		}
		return s.service.Authority(ctx)
	})
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "replace-authority", Method: http.MethodPost, Path: path + "/replacement", Summary: "Run one step of a CA rotation", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, req *v1.ReplacementRequest) (v1.AuthorityInfo, error) {
		if err := s.checkGateways(ctx, req); err != nil {
			return v1.AuthorityInfo{}, err
		}
		if err := s.service.ReplaceAuthority(ctx, *req); err != nil {
			return v1.AuthorityInfo{}, err
		}
		return s.service.Authority(ctx)
	})
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "invite", Method: http.MethodPost, Path: "/api/v1/invitations", Summary: "Create a single-use join token for a new node", DefaultStatus: http.StatusCreated,
	}, func(ctx context.Context, req *v1.InvitationRequest) (v1.Invitation, error) {
		return s.service.Invite(ctx, *req)
	})
}
