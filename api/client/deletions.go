package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// DeleteDevice takes a device out of the cluster, with its credentials and its session. Its readings stay.
func (c *Client) DeleteDevice(ctx context.Context, device string) error {
	return c.act(ctx, http.MethodDelete, devicePath(device))
}

// DeleteDeviceData is DeleteDevice with everything that the device has sent, for good. The device need not be known.
func (c *Client) DeleteDeviceData(ctx context.Context, device string) error {
	return c.act(ctx, http.MethodDelete, devicePath(device)+"?data=true")
}

// Deletions walks the devices that were deleted with their data, or has that of one.
func (c *Client) Deletions(ctx context.Context, device string) iter.Seq2[v1.Deletion, error] {
	return walk(func(cursor string) ([]v1.Deletion, string, error) {
		v := listValues(0, cursor, time.Time{}, time.Time{})
		if device != "" {
			if v == nil {
				v = url.Values{}
			}
			v.Set("device", device)
		}
		l, err := get[v1.DeletionList](ctx, c, "/api/v1/deletions", v)
		return l.Deletions, l.Next, err
	})
}
