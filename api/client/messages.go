package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// MessagesQuery selects the messages of a topic filter.
type MessagesQuery struct {
	Filter   string
	Cursor   string // Next of the previous response; "" starts the watch
	Limit    int    // 0 is the default of the API
	Retained bool   // also list retained messages
}

// Messages starts or continues to watch a filter. Call it about once a second.
func (c *Client) Messages(ctx context.Context, q MessagesQuery) (v1.MessageList, error) {
	query := url.Values{"filter": {q.Filter}, "retained": {strconv.FormatBool(q.Retained)}}
	if q.Cursor != "" {
		query.Set("cursor", q.Cursor)
	}
	if q.Limit > 0 {
		query.Set("limit", strconv.Itoa(q.Limit))
	}
	return get[v1.MessageList](ctx, c, "/api/v1/messages", query)
}

// PublishMessage publishes on an MQTT topic. It is never repeated, because the message may operate a machine.
func (c *Client) PublishMessage(ctx context.Context, r *v1.PublishRequest) (v1.Message, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return v1.Message{}, fmt.Errorf("encode message: %w", err)
	}
	return ask[v1.Message](ctx, c, &call{
		method: http.MethodPost, path: "/api/v1/messages", body: body, header: http.Header{"Content-Type": {"application/json"}}, once: true,
	})
}

// DeviceConnection returns the connection details of a device that has a token, or else a password.
func (c *Client) DeviceConnection(ctx context.Context, device string, password bool) (v1.DeviceConnection, error) {
	return get[v1.DeviceConnection](ctx, c, "/api/v1/devices/"+url.PathEscape(device)+"/connection", url.Values{"password": {strconv.FormatBool(password)}})
}
