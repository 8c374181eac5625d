package client

import (
	"context"
	"net/http"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Hold returns the state that is withheld from devices after a restore, recovery or rollback.
func (c *Client) Hold(ctx context.Context) (v1.Hold, error) {
	return get[v1.Hold](ctx, c, "/api/v1/cluster/hold", nil)
}

// Resume ends a hold.
func (c *Client) Resume(ctx context.Context, req v1.ResumeRequest) (v1.Hold, error) {
	return sendRepeatable[v1.Hold](ctx, c, http.MethodPost, "/api/v1/cluster/resume", req)
}
