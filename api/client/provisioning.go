package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const (
	templatesPath = "/api/v1/provisioning-templates"
	claimsPath    = "/api/v1/claims"
)

// Templates lists what becomes of devices that come in.
func (c *Client) Templates(ctx context.Context) ([]v1.Template, error) {
	l, err := get[v1.TemplateList](ctx, c, templatesPath, nil)
	return l.Templates, err
}

// Template is the text of one.
func (c *Client) Template(ctx context.Context, name string) ([]byte, error) {
	return c.text(ctx, templatesPath+"/"+url.PathEscape(name))
}

// PutTemplate replaces a template, or makes one; v1.ErrInvalid says what has no translation.
func (c *Client) PutTemplate(ctx context.Context, name string, text []byte) error {
	return c.putText(ctx, templatesPath+"/"+url.PathEscape(name), text)
}

// RemoveTemplate removes one.
func (c *Client) RemoveTemplate(ctx context.Context, name string) error {
	return c.act(ctx, http.MethodDelete, templatesPath+"/"+url.PathEscape(name))
}

// Claims lists what lets devices in that have no credential yet.
func (c *Client) Claims(ctx context.Context) ([]v1.Claim, error) {
	l, err := get[v1.ClaimList](ctx, c, claimsPath, nil)
	return l.Claims, err
}

// CreateClaim makes one. Its secret is in the answer, and nowhere else.
func (c *Client) CreateClaim(ctx context.Context, req v1.ClaimRequest) (out v1.NewClaim, err error) {
	body, err := json.Marshal(req)
	if err != nil {
		return out, fmt.Errorf("encode claim request: %w", err)
	}
	return ask[v1.NewClaim](ctx, c, &call{method: http.MethodPost, path: claimsPath, body: body, once: true, header: http.Header{"Content-Type": {"application/json"}}})
}

// RevokeClaim takes a claim away on all nodes.
func (c *Client) RevokeClaim(ctx context.Context, name string) error {
	return c.act(ctx, http.MethodDelete, claimsPath+"/"+url.PathEscape(name))
}
