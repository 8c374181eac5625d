package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Live tells what goes through the cluster at present, with so many of the devices that send most. It asks once: who
// watches asks again anyway.
func (c *Client) Live(ctx context.Context, devices int) (v1.Live, error) {
	return ask[v1.Live](ctx, c, &call{method: http.MethodGet, path: "/api/v1/live", query: url.Values{"devices": {strconv.Itoa(devices)}}, once: true})
}
