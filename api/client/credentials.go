package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Register gives credentials to devices, at most v1.RegistrationsMax. Each is answered by itself, in the same order.
func (c *Client) Register(ctx context.Context, list []v1.Registration) ([]v1.Registered, error) {
	body, err := json.Marshal(v1.RegisterRequest{Devices: list})
	if err != nil {
		return nil, fmt.Errorf("encode registrations: %w", err)
	}
	out, err := ask[v1.RegisterAnswer](ctx, c, &call{method: http.MethodPost, path: "/api/v1/credentials", body: body, header: http.Header{"Content-Type": {"application/json"}}})
	return out.Devices, err
}

// Credentials are those of a device; v1.ErrNotFound if it was never registered.
func (c *Client) Credentials(ctx context.Context, device string) (v1.DeviceCredentials, error) {
	return get[v1.DeviceCredentials](ctx, c, devicePath(device)+"/credentials", nil)
}

// AllCredentials walks the registered devices in the order of their ids. With ends, only those that have nothing to log
// in with from then on.
func (c *Client) AllCredentials(ctx context.Context, ends time.Time) iter.Seq2[v1.DeviceCredentials, error] {
	return walk(func(cursor string) ([]v1.DeviceCredentials, string, error) {
		v := listValues(0, cursor, time.Time{}, time.Time{})
		if !ends.IsZero() {
			v.Set("ends", v1.Time(ends.UnixMicro()).String())
		}
		l, err := get[v1.CredentialList](ctx, c, "/api/v1/credentials", v)
		return l.Devices, l.Next, err
	})
}

// Revoke takes a credential away from a device, by its name or the beginning of it.
func (c *Client) Revoke(ctx context.Context, device, credential string) error {
	return c.act(ctx, http.MethodDelete, devicePath(device)+"/credentials/"+url.PathEscape(credential))
}

// DeviceLogins says whether MQTT clients need credentials.
func (c *Client) DeviceLogins(ctx context.Context) (v1.DeviceLogins, error) {
	return get[v1.DeviceLogins](ctx, c, loginsPath, nil)
}

// SetDeviceLogins changes that: off, learn or required. Unless force is set, an v1.ErrConflict says who would be kept out.
func (c *Client) SetDeviceLogins(ctx context.Context, mode string, force bool) (out v1.DeviceLogins, err error) {
	body, err := json.Marshal(v1.LoginsRequest{Mode: mode, Force: force})
	if err != nil {
		return out, fmt.Errorf("encode device login mode: %w", err)
	}
	return ask[v1.DeviceLogins](ctx, c, &call{method: http.MethodPut, path: loginsPath, body: body, header: http.Header{"Content-Type": {"application/json"}}})
}

const loginsPath = "/api/v1/device-logins"

func devicePath(device string) string { return "/api/v1/devices/" + url.PathEscape(device) }
