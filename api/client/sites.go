package client

import (
	"context"
	"net/http"
	"net/url"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const sitesPath = "/api/v1/sites"

func sitePath(id string) string { return sitesPath + "/" + url.PathEscape(id) }

// Sites lists the edge sites by ID.
func (c *Client) Sites(ctx context.Context) ([]v1.Site, error) {
	list, err := get[v1.SiteList](ctx, c, sitesPath, nil)
	return list.Sites, err
}

// Site returns one edge site, or v1.ErrNotFound.
func (c *Client) Site(ctx context.Context, id string) (v1.Site, error) {
	return get[v1.Site](ctx, c, sitePath(id), nil)
}

// CreateSite creates an edge site. Until a gateway has enrolled, a repeated call replaces the settings and the code;
// afterwards it returns v1.ErrConflict.
func (c *Client) CreateSite(ctx context.Context, req v1.SiteRequest) (v1.SiteEnrollment, error) {
	return sendRepeatable[v1.SiteEnrollment](ctx, c, http.MethodPost, sitesPath, req)
}

// NewSiteCode replaces the enrollment code of a site. The current gateway works until the new one connects.
func (c *Client) NewSiteCode(ctx context.Context, id string, req v1.SiteCodeRequest) (v1.SiteEnrollment, error) {
	return sendRepeatable[v1.SiteEnrollment](ctx, c, http.MethodPost, sitePath(id)+"/code", req)
}

// UpdateSite changes the settings that are not empty.
func (c *Client) UpdateSite(ctx context.Context, id string, change v1.SiteSettings) (v1.Site, error) {
	return sendRepeatable[v1.Site](ctx, c, http.MethodPatch, sitePath(id), change)
}

// DeleteSite deletes a site and its credentials. Its devices and their readings remain.
func (c *Client) DeleteSite(ctx context.Context, id string) error {
	return c.act(ctx, http.MethodDelete, sitePath(id))
}
