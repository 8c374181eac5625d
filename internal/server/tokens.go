package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Tokens are those of people and programs.
type Tokens interface {
	// Tokens lists them by name.
	Tokens(ctx context.Context) ([]v1.Token, error)
	// CreateToken makes one, which every node that can be reached knows when it returns. ErrInvalid for a name that
	// is taken, and what else is wrong with the request.
	CreateToken(ctx context.Context, req v1.TokenRequest) (v1.NewToken, error)
	// RevokeToken returns when no node that can be reached takes the token any more; ErrNotFound when there is none.
	RevokeToken(ctx context.Context, name string) error
	// LogOut ends the console logins and JWTs that a user has so far. It returns when no reachable node accepts them.
	LogOut(ctx context.Context, user string) error
}

func (s *Server) tokenRoutes() {
	if s.backend.Tokens == nil {
		return
	}
	s.userRoutes()
	const path = "/api/v1/tokens"
	register(s, rbac.Admin, huma.Operation{
		OperationID: "tokens", Method: http.MethodGet, Path: path, Summary: "List API tokens, without their secrets", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *params) (v1.TokenList, error) {
		list, err := s.backend.Tokens.Tokens(ctx)
		return v1.TokenList{Tokens: notNil(list)}, err
	})
	receive(s, rbac.Admin, huma.Operation{
		OperationID: "create-token", Method: http.MethodPost, Path: path, Summary: "Create an API token; its secret is shown only once", DefaultStatus: http.StatusCreated,
	}, func(ctx context.Context, req *v1.TokenRequest) (v1.NewToken, error) {
		return s.backend.Tokens.CreateToken(ctx, *req)
	})
	s.act(rbac.Admin, huma.Operation{
		OperationID: "revoke-token", Method: http.MethodDelete, Path: path + "/{name}", Summary: "Revoke a token on all nodes",
		Parameters: []*huma.Param{pathParam("name", "token name")},
	}, func(ctx context.Context, p *params) error { return s.backend.Tokens.RevokeToken(ctx, p.path("name")) })
}
