package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const shardsPath = "/api/v1/cluster/shards"

// Sharding says how many shards there are, and how far a change of that is. Unless to is 0, it has the plan for so many.
func (c *Client) Sharding(ctx context.Context, to int) (v1.Sharding, error) {
	query := url.Values{}
	if to != 0 {
		query.Set("to", strconv.Itoa(to))
	}
	return get[v1.Sharding](ctx, c, shardsPath, query)
}

// Resize begins to split or merge shards, and may be repeated. The cluster goes on with it by itself.
func (c *Client) Resize(ctx context.Context, shards int) error {
	_, err := sendRepeatable[struct{}](ctx, c, http.MethodPut, shardsPath, v1.ResizeRequest{Shards: shards})
	return err
}

// CancelResize gives that up; v1.ErrConflict if the number has changed already.
func (c *Client) CancelResize(ctx context.Context) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodDelete, path: shardsPath + "/resize"})
	return err
}
