package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Tokens lists the tokens of people and programs, without their secrets.
func (c *Client) Tokens(ctx context.Context) ([]v1.Token, error) {
	list, err := get[v1.TokenList](ctx, c, "/api/v1/tokens", nil)
	return list.Tokens, err
}

// CreateToken makes a token. Its secret is in the answer and nowhere else.
func (c *Client) CreateToken(ctx context.Context, req v1.TokenRequest) (v1.NewToken, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return v1.NewToken{}, fmt.Errorf("encode token request: %w", err)
	}
	return ask[v1.NewToken](ctx, c, &call{method: http.MethodPost, path: "/api/v1/tokens", body: body, once: true, header: http.Header{"Content-Type": {"application/json"}}})
}

// RevokeToken makes a token invalid; v1.ErrNotFound when there is none.
func (c *Client) RevokeToken(ctx context.Context, name string) error {
	return c.act(ctx, http.MethodDelete, "/api/v1/tokens/"+url.PathEscape(name))
}

// LogOut ends the console logins and JWTs that a user of the identity provider has so far.
func (c *Client) LogOut(ctx context.Context, user string) error {
	return c.act(ctx, http.MethodPost, "/api/v1/users/"+url.PathEscape(user)+"/logout")
}
