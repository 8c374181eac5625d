package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// ClientsQuery selects MQTT clients. The zero value of a field selects all.
type ClientsQuery struct {
	Prefix, Contains   string // of the client id
	Connected, Durable *bool
	Node               string // that they are connected to, or were last
	Address            string // of connected ones: 10.1.2.3, 10.1.2.3:50123 or 10.1.0.0/16
	Protocol           string // of connected ones: 3.1, 3.1.1 or 5
	Page               int    // clients per request, 0 is 10,000
}

// MQTTClients walks the MQTT clients of the cluster in the order of their ids, connected or with a
// session that waits for them.
func (c *Client) MQTTClients(ctx context.Context, q ClientsQuery) iter.Seq2[v1.MQTTClient, error] {
	return walk(func(cursor string) ([]v1.MQTTClient, string, error) {
		v := listValues(q.Page, cursor, time.Time{}, time.Time{})
		for name, text := range map[string]string{"prefix": q.Prefix, "contains": q.Contains, "node": q.Node, "address": q.Address, "protocol": q.Protocol} {
			if text != "" {
				v.Set(name, text)
			}
		}
		for name, b := range map[string]*bool{"connected": q.Connected, "durable": q.Durable} {
			if b != nil {
				v.Set(name, strconv.FormatBool(*b))
			}
		}
		l, err := get[v1.MQTTClientList](ctx, c, "/api/v1/clients", v)
		return l.Clients, l.Next, err
	})
}

// MQTTClient is one of them with its subscriptions and its will; v1.ErrNotFound when it has no session.
func (c *Client) MQTTClient(ctx context.Context, id string) (v1.MQTTClient, error) {
	return get[v1.MQTTClient](ctx, c, clientPath(id), nil)
}

// Disconnect closes the connection of an MQTT client. A durable session stays.
func (c *Client) Disconnect(ctx context.Context, id string) (v1.Disconnected, error) {
	return ask[v1.Disconnected](ctx, c, &call{method: http.MethodPost, path: clientPath(id) + "/disconnect", once: true})
}

// EndSession ends the session of an MQTT client with its subscriptions and waiting messages, and its connection.
func (c *Client) EndSession(ctx context.Context, id string) (v1.Disconnected, error) {
	return ask[v1.Disconnected](ctx, c, &call{method: http.MethodDelete, path: clientPath(id), once: true})
}

// clientPath escapes more than PathEscape does: client ids may be any text, "." and ".." too.
func clientPath(id string) string {
	return "/api/v1/clients/" + strings.ReplaceAll(url.PathEscape(id), ".", "%2E")
}

// Retained walks the retained messages under a filter in the order of their topics. Without payloads, it
// is a quick way to count them.
func (c *Client) Retained(ctx context.Context, filter string, payloads bool) iter.Seq2[v1.RetainedMessage, error] {
	return walk(func(cursor string) ([]v1.RetainedMessage, string, error) {
		v := listValues(0, cursor, time.Time{}, time.Time{})
		v.Set("filter", filter)
		v.Set("payload", strconv.FormatBool(payloads))
		l, err := get[v1.RetainedList](ctx, c, "/api/v1/retained", v)
		return l.Retained, l.Next, err
	})
}

// ClearRetained deletes the retained messages under a filter and returns how many there were. Subscribers
// get an empty message for each. After an error, some are gone.
func (c *Client) ClearRetained(ctx context.Context, filter string) (n int, err error) {
	for cursor := ""; ; {
		v := listValues(0, cursor, time.Time{}, time.Time{})
		v.Set("filter", filter)
		part, err := ask[v1.Cleared](ctx, c, &call{method: http.MethodDelete, path: "/api/v1/retained", query: v})
		n += part.Deleted
		if err != nil || part.Next == "" {
			return n, err
		}
		cursor = part.Next
	}
}
