package client

import (
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Configuration returns the cluster-wide configuration in force, and the nodes that differ.
func (c *Client) Configuration(ctx context.Context) (v1.Configuration, error) {
	return get[v1.Configuration](ctx, c, "/api/v1/cluster/configuration", nil)
}
