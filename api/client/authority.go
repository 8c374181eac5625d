package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Authority describes who signs certificates; v1.ErrNotFound when nobody does.
func (c *Client) Authority(ctx context.Context) (v1.AuthorityInfo, error) {
	return get[v1.AuthorityInfo](ctx, c, "/api/v1/authority", nil)
}

// CreateAuthority makes the authority of the cluster, once in its life.
func (c *Client) CreateAuthority(ctx context.Context, req v1.AuthorityRequest) (v1.AuthorityInfo, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return v1.AuthorityInfo{}, fmt.Errorf("encode CA request: %w", err)
	}
	return ask[v1.AuthorityInfo](ctx, c, &call{method: http.MethodPost, path: "/api/v1/authority", body: body, once: true, header: http.Header{"Content-Type": {"application/json"}}})
}

// ReplaceAuthority takes a step towards another authority.
func (c *Client) ReplaceAuthority(ctx context.Context, req v1.ReplacementRequest) (v1.AuthorityInfo, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return v1.AuthorityInfo{}, fmt.Errorf("encode CA request: %w", err)
	}
	return ask[v1.AuthorityInfo](ctx, c, &call{method: http.MethodPost, path: "/api/v1/authority/replacement", body: body, once: true, header: http.Header{"Content-Type": {"application/json"}}})
}

// Invite makes a token with which one machine can become a node.
func (c *Client) Invite(ctx context.Context, req v1.InvitationRequest) (v1.Invitation, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return v1.Invitation{}, fmt.Errorf("encode invitation: %w", err)
	}
	return ask[v1.Invitation](ctx, c, &call{method: http.MethodPost, path: "/api/v1/invitations", body: body, once: true, header: http.Header{"Content-Type": {"application/json"}}})
}
