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

// DeleteReadings permanently deletes the readings of one sensor in [from, to). Neither time may be zero. The request is
// not retried, because a retry would also delete corrections that have arrived in the meantime.
func (c *Client) DeleteReadings(ctx context.Context, device, sensor string, from, to time.Time) error {
	query := listValues(0, "", from, to)
	query.Del("limit")
	query.Set("sensor", sensor)
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodDelete, path: devicePath(device) + "/readings", query: query, once: true})
	return err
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
