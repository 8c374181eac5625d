package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// LogLevels tells what every node writes to its log.
func (c *Client) LogLevels(ctx context.Context) (v1.LogLevels, error) {
	return get[v1.LogLevels](ctx, c, "/api/v1/log", nil)
}

// SetLogLevel changes that in running nodes. A node that is not reached says so in its part
// of the answer.
func (c *Client) SetLogLevel(ctx context.Context, change v1.LogChange) (v1.LogLevels, error) {
	body, err := json.Marshal(change)
	if err != nil {
		return v1.LogLevels{}, fmt.Errorf("encode log level change: %w", err)
	}
	return ask[v1.LogLevels](ctx, c, &call{method: http.MethodPut, path: "/api/v1/log", body: body, header: http.Header{"Content-Type": {"application/json"}}})
}
