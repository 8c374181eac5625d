package client

import (
	"context"
	"net/http"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const deviceTagsPath = "/api/v1/device-tags"

// DeviceTags returns the additional tags that name the device in line protocol and remote write.
func (c *Client) DeviceTags(ctx context.Context) (v1.DeviceTags, error) {
	return get[v1.DeviceTags](ctx, c, deviceTagsPath, nil)
}

// SetDeviceTags replaces the additional device tags. An empty list leaves only the built-in ones.
func (c *Client) SetDeviceTags(ctx context.Context, tags []string) (v1.DeviceTags, error) {
	return sendRepeatable[v1.DeviceTags](ctx, c, http.MethodPut, deviceTagsPath, v1.DeviceTags{Tags: append([]string{}, tags...)})
}
