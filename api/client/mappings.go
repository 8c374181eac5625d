package client

import (
	"context"
	"net/http"
	"net/url"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Mappings lists the rules by which messages in other forms become telemetry, without their text.
func (c *Client) Mappings(ctx context.Context) ([]v1.Mapping, error) {
	list, err := get[struct {
		Mappings []v1.Mapping `json:"mappings"`
	}](ctx, c, "/api/v1/mappings", nil)
	return list.Mappings, err
}

// Mapping is the text of one; v1.ErrNotFound when there is none.
func (c *Client) Mapping(ctx context.Context, name string) ([]byte, error) {
	return c.text(ctx, "/api/v1/mappings/"+url.PathEscape(name))
}

// PutMapping replaces one, or makes it, and returns when the nodes use it.
func (c *Client) PutMapping(ctx context.Context, name string, rules []byte) error {
	return c.putText(ctx, "/api/v1/mappings/"+url.PathEscape(name), rules)
}

// TestMapping reads recent messages with rules, and saves nothing.
func (c *Client) TestMapping(ctx context.Context, req v1.MappingTestRequest) (v1.MappingTest, error) {
	return sendRepeatable[v1.MappingTest](ctx, c, http.MethodPost, "/api/v1/mappings/test", req)
}

// RemoveMapping removes one; v1.ErrNotFound when there is none.
func (c *Client) RemoveMapping(ctx context.Context, name string) error {
	return c.act(ctx, http.MethodDelete, "/api/v1/mappings/"+url.PathEscape(name))
}
