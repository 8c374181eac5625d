package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const deviceAuthoritiesPath = "/api/v1/device-authorities"

// DeviceAuthorities lists those whose certificates say which device somebody is.
func (c *Client) DeviceAuthorities(ctx context.Context) ([]v1.DeviceAuthority, error) {
	list, err := get[v1.DeviceAuthorityList](ctx, c, deviceAuthoritiesPath, nil)
	return list.Authorities, err
}

// PutDeviceAuthority replaces one, or registers it, and returns when the nodes know it.
func (c *Client) PutDeviceAuthority(ctx context.Context, a v1.DeviceAuthorityRequest) error {
	_, err := postJSON[v1.DeviceAuthorityList](ctx, c, deviceAuthoritiesPath, a)
	return err
}

// PutRevocations gives one a revocation list, in PEM or DER, and returns how many certificates are in it.
func (c *Client) PutRevocations(ctx context.Context, name string, crl []byte) (int, error) {
	out, err := ask[v1.Revocations](ctx, c, &call{method: http.MethodPut, path: deviceAuthoritiesPath + "/" + url.PathEscape(name) + "/revocations", body: crl,
		header: http.Header{"Content-Type": {"application/pkix-crl"}}})
	return out.Revoked, err
}

// RemoveDeviceAuthority removes one; v1.ErrNotFound when there is none.
func (c *Client) RemoveDeviceAuthority(ctx context.Context, name string) error {
	return c.act(ctx, http.MethodDelete, deviceAuthoritiesPath+"/"+url.PathEscape(name))
}

// IdentifyCertificate says which device somebody with a certificate, in PEM, would be.
func (c *Client) IdentifyCertificate(ctx context.Context, pem string) (v1.CertificateOwner, error) {
	return postJSON[v1.CertificateOwner](ctx, c, deviceAuthoritiesPath+"/identify", v1.CertificateRequest{Certificate: pem})
}

// LoginRefusals are the last logins of a client that were refused, or of all for "", the latest first.
func (c *Client) LoginRefusals(ctx context.Context, client string) ([]v1.LoginRefusal, error) {
	v := url.Values{}
	if client != "" {
		v.Set("client", client)
	}
	list, err := get[v1.LoginRefusalList](ctx, c, loginsPath+"/refusals", v)
	return list.Refusals, err
}

// postJSON is for what may be sent twice.
func postJSON[A any](ctx context.Context, c *Client, path string, in any) (out A, err error) {
	body, err := json.Marshal(in)
	if err != nil {
		return out, fmt.Errorf("encode request: %w", err)
	}
	return ask[A](ctx, c, &call{method: http.MethodPost, path: path, body: body, header: http.Header{"Content-Type": {"application/json"}}})
}
