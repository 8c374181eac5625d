package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/auth"
)

// Tokens are those of people and programs.
type Tokens interface {
	// Tokens lists them by name.
	Tokens(ctx context.Context) ([]Token, error)
	// CreateToken makes one, which every node that can be reached knows when it returns. ErrInvalid for a name that
	// is taken, and what else is wrong with the request.
	CreateToken(ctx context.Context, req TokenRequest) (NewToken, error)
	// RevokeToken returns when no node that can be reached takes the token any more; ErrNotFound when there is none.
	RevokeToken(ctx context.Context, name string) error
}

// TokenRequest is the body of POST /api/v1/tokens.
type TokenRequest struct {
	Name    string    `json:"name" example:"telegraf"`
	Role    auth.Role `json:"role" enum:"telemetry,viewer,operator,admin"`
	Expires string    `json:"expires" example:"90d" doc:"from now on, 1m to 3660d"`
	AWS     bool      `json:"aws,omitempty" required:"false" doc:"the token is also the secret access key for requests with AWS Signature Version 4"`
}

// Token describes a token without its secret.
type Token struct {
	Name        string    `json:"name"`
	Role        auth.Role `json:"role"`
	Created     Time      `json:"created"`
	Expires     Time      `json:"expires"`
	LastUsed    string    `json:"last_used,omitempty" example:"2026-01-23" doc:"the day, in UTC; absent when it never was"`
	AccessKeyID string    `json:"aws_access_key_id,omitempty" doc:"present if the token is also a secret access key"`
}

// NewToken is a token when it is made, and never again.
type NewToken struct {
	Token
	Secret string `json:"token" doc:"what its owner sends as Authorization: Bearer; it is not shown again"`
}

// TokenList answers GET /api/v1/tokens.
type TokenList struct {
	Tokens []Token `json:"tokens" nullable:"false"`
}

func (s *Server) tokenRoutes() {
	if s.backend.Tokens == nil {
		return
	}
	const path = "/api/v1/tokens"
	register(s, auth.Admin, huma.Operation{
		OperationID: "tokens", Method: http.MethodGet, Path: path, Summary: "Tokens of people and programs, without their secrets", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *params) (TokenList, error) {
		list, err := s.backend.Tokens.Tokens(ctx)
		return TokenList{notNil(list)}, err
	})
	receive(s, auth.Admin, huma.Operation{
		OperationID: "create-token", Method: http.MethodPost, Path: path, Summary: "Make a token, and show it once", DefaultStatus: http.StatusCreated,
	}, func(ctx context.Context, req *TokenRequest) (NewToken, error) {
		return s.backend.Tokens.CreateToken(ctx, *req)
	})
	s.act(auth.Admin, huma.Operation{
		OperationID: "revoke-token", Method: http.MethodDelete, Path: path + "/{name}", Summary: "Revoke a token on all nodes",
		Parameters: []*huma.Param{pathParam("name", "of the token")},
	}, func(ctx context.Context, p *params) error { return s.backend.Tokens.RevokeToken(ctx, p.path("name")) })
}
