package client

import (
	"context"
	"net/http"
	"net/url"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Policies lists the documents that say what MQTT clients may do, without their text.
func (c *Client) Policies(ctx context.Context) ([]v1.Policy, error) {
	list, err := get[v1.PolicyList](ctx, c, "/api/v1/policies", nil)
	return list.Policies, err
}

// Policy is the text of one; v1.ErrNotFound when there is none.
func (c *Client) Policy(ctx context.Context, name string) ([]byte, error) {
	return c.text(ctx, "/api/v1/policies/"+url.PathEscape(name))
}

// PutPolicy replaces one, or makes it, and returns when the nodes follow it.
func (c *Client) PutPolicy(ctx context.Context, name string, text []byte) error {
	return c.putText(ctx, "/api/v1/policies/"+url.PathEscape(name), text)
}

// RemovePolicy removes one; v1.ErrNotFound when there is none.
func (c *Client) RemovePolicy(ctx context.Context, name string) error {
	return c.act(ctx, http.MethodDelete, "/api/v1/policies/"+url.PathEscape(name))
}

// Explain says whether a device may do something with a topic, and why. client and address may be empty.
func (c *Client) Explain(ctx context.Context, device, action, topic, client, address string) (v1.Explanation, error) {
	v := url.Values{}
	for name, text := range map[string]string{"device": device, "action": action, "topic": topic, "client": client, "address": address} {
		if text != "" {
			v.Set(name, text)
		}
	}
	return get[v1.Explanation](ctx, c, "/api/v1/explain", v)
}

// Refusals are what a client was not allowed to do, or all clients for "", the latest first.
func (c *Client) Refusals(ctx context.Context, client string) ([]v1.Refusal, error) {
	v := url.Values{}
	if client != "" {
		v.Set("client", client)
	}
	list, err := get[v1.RefusalList](ctx, c, "/api/v1/refusals", v)
	return list.Refusals, err
}
