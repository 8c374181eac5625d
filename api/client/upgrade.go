package client

import (
	"context"
	"net/http"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// FinishUpgrade raises the cluster's feature level to that of its nodes. None of them can go back to the release before
// afterwards. v1.ErrConflict while one runs another release or does not answer. It may be repeated.
func (c *Client) FinishUpgrade(ctx context.Context) (v1.Upgraded, error) {
	return ask[v1.Upgraded](ctx, c, &call{method: http.MethodPost, path: "/api/v1/cluster/upgrade"})
}
