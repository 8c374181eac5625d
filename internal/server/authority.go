package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Authority issues the certificates of nodes and devices.
type Authority interface {
	// Authority describes it; ErrNotFound when there is none.
	Authority(ctx context.Context) (v1.AuthorityInfo, error)
	// CreateAuthority makes it, once in the life of the cluster: ErrConflict afterwards, ErrInvalid for keys and
	// certificates of no use.
	CreateAuthority(ctx context.Context, req v1.AuthorityRequest) error
	// ReplaceAuthority takes a step towards another one. ErrConflict when another step is due, or when a node is away
	// that would be locked out.
	ReplaceAuthority(ctx context.Context, req v1.ReplacementRequest) error
	// Invite makes a token with which one machine can become a node, once. ErrInvalid for a request that cannot be
	// carried out, ErrConflict when a new node could not talk to the others.
	Invite(ctx context.Context, req v1.InvitationRequest) (v1.Invitation, error)
}

func (s *Server) authorityRoutes() {
	if s.backend.Authority == nil {
		return
	}
	const path = "/api/v1/authority"
	register(s, rbac.Viewer, huma.Operation{OperationID: "authority", Method: http.MethodGet, Path: path, Summary: "Get the cluster's certificate authority (CA)", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (v1.AuthorityInfo, error) {
			return s.backend.Authority.Authority(ctx)
		})
	receive(s, rbac.Admin, huma.Operation{
		OperationID: "create-authority", Method: http.MethodPost, Path: path, Summary: "Create or import the cluster CA", DefaultStatus: http.StatusCreated,
	}, func(ctx context.Context, req *v1.AuthorityRequest) (v1.AuthorityInfo, error) {
		if err := s.backend.Authority.CreateAuthority(ctx, *req); err != nil {
			return v1.AuthorityInfo{}, err
		}
		return s.backend.Authority.Authority(ctx)
	})
	receive(s, rbac.Admin, huma.Operation{
		OperationID: "replace-authority", Method: http.MethodPost, Path: path + "/replacement", Summary: "Run one step of a CA rotation", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, req *v1.ReplacementRequest) (v1.AuthorityInfo, error) {
		if err := s.checkGateways(ctx, req); err != nil {
			return v1.AuthorityInfo{}, err
		}
		if err := s.backend.Authority.ReplaceAuthority(ctx, *req); err != nil {
			return v1.AuthorityInfo{}, err
		}
		return s.backend.Authority.Authority(ctx)
	})
	receive(s, rbac.Admin, huma.Operation{
		OperationID: "invite", Method: http.MethodPost, Path: "/api/v1/invitations", Summary: "Create a single-use join token for a new node", DefaultStatus: http.StatusCreated,
	}, func(ctx context.Context, req *v1.InvitationRequest) (v1.Invitation, error) {
		return s.backend.Authority.Invite(ctx, *req)
	})
}
