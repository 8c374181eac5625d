package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Security returns whether the cluster requires credentials.
func (c *Client) Security(ctx context.Context) (v1.Security, error) {
	return get[v1.Security](ctx, c, "/api/v1/security", nil)
}

// Lockouts returns the clients that CloseCluster may lock out.
func (c *Client) Lockouts(ctx context.Context) (v1.Lockouts, error) {
	return c.LockoutsKeeping(ctx, nil)
}

// LockoutsKeeping is Lockouts for the exceptions in v1.CloseRequest.Keep.
func (c *Client) LockoutsKeeping(ctx context.Context, keep []string) (v1.Lockouts, error) {
	return get[v1.Lockouts](ctx, c, "/api/v1/security/lockouts", keepQuery(keep))
}

func keepQuery(keep []string) url.Values {
	query := url.Values{}
	if len(keep) > 0 {
		query.Set("keep", strings.Join(keep, ","))
	}
	return query
}

// CloseCluster requires credentials on every listener of every node. It revokes the tokens that anonymous callers have
// created, except for the client's own, and fails with v1.ErrConflict if they have registered devices.
func (c *Client) CloseCluster(ctx context.Context) error {
	return c.CloseClusterWith(ctx, v1.CloseRequest{})
}

// CloseClusterWith is CloseCluster with a decision about the credentials of anonymous callers.
func (c *Client) CloseClusterWith(ctx context.Context, req v1.CloseRequest) error {
	query := keepQuery(req.Keep)
	if req.RevokeDevices {
		query.Set("revoke_devices", "true")
	}
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodPost, path: "/api/v1/security/close", query: query, once: true})
	return err
}

// WithToken returns a client that shares the connections of c, and sends another token.
func (c *Client) WithToken(token string) *Client {
	next := *c
	next.token = token
	return &next
}

// OpenCluster allows HTTP requests without credentials.
func (c *Client) OpenCluster(ctx context.Context, req v1.SecurityRequest) (v1.Security, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return v1.Security{}, fmt.Errorf("encode security request: %w", err)
	}
	header := http.Header{"Content-Type": {"application/json"}}
	return ask[v1.Security](ctx, c, &call{method: http.MethodPost, path: "/api/v1/security/open", body: body, header: header})
}
