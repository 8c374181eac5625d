package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Receivers lists the receivers of notifications with their delivery status, and without their secrets.
func (c *Client) Receivers(ctx context.Context) ([]v1.Receiver, error) {
	list, err := get[v1.ReceiverList](ctx, c, "/api/v1/receivers", nil)
	return list.Receivers, err
}

// PutReceiver creates or replaces a receiver.
func (c *Client) PutReceiver(ctx context.Context, name string, req v1.ReceiverRequest) (v1.Receiver, error) {
	return sendRepeatable[v1.Receiver](ctx, c, http.MethodPut, "/api/v1/receivers/"+url.PathEscape(name), req)
}

// RemoveReceiver removes a receiver; v1.ErrNotFound if there is none.
func (c *Client) RemoveReceiver(ctx context.Context, name string) error {
	return c.act(ctx, http.MethodDelete, "/api/v1/receivers/"+url.PathEscape(name))
}

// TestReceiver sends a test notification. A failed delivery is reported in the result, not as an error.
func (c *Client) TestReceiver(ctx context.Context, name string) (v1.ReceiverTest, error) {
	return ask[v1.ReceiverTest](ctx, c, &call{method: http.MethodPost, path: "/api/v1/receivers/" + url.PathEscape(name) + "/test", once: true})
}

// Silences lists the silences that have not ended.
func (c *Client) Silences(ctx context.Context) ([]v1.Silence, error) {
	list, err := get[v1.SilenceList](ctx, c, "/api/v1/silences", nil)
	return list.Silences, err
}

// CreateSilence adds a silence.
func (c *Client) CreateSilence(ctx context.Context, req v1.SilenceRequest) (v1.Silence, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return v1.Silence{}, fmt.Errorf("encode silence: %w", err)
	}
	return ask[v1.Silence](ctx, c, &call{method: http.MethodPost, path: "/api/v1/silences", body: body, once: true, header: http.Header{"Content-Type": {"application/json"}}})
}

// RemoveSilence ends a silence; v1.ErrNotFound if there is none.
func (c *Client) RemoveSilence(ctx context.Context, id string) error {
	return c.act(ctx, http.MethodDelete, "/api/v1/silences/"+url.PathEscape(id))
}
