package client

import (
	"context"
	"net/http"
	"net/url"
)

// Started is nil once the node has caught up since its start, so that another one may be stopped;
// v1.ErrUnavailable with the reason before. It asks once.
func (c *Client) Started(ctx context.Context) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodGet, path: "/startupz", once: true})
	return err
}

// Serving is nil while the node is a good place for clients, although single shards may have no leader;
// v1.ErrUnavailable with the reason otherwise. It asks once.
func (c *Client) Serving(ctx context.Context) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodGet, path: "/readyz", query: url.Values{"scope": {"node"}}, once: true})
	return err
}
