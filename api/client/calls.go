package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Health is nil when the node's process answers.
func (c *Client) Health(ctx context.Context) error {
	_, err := get[struct{}](ctx, c, "/healthz", nil)
	return err
}

// Ready is nil when the node can take publishes; v1.ErrUnavailable with the
// reason otherwise. It asks once: waiting is the caller's business.
func (c *Client) Ready(ctx context.Context) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodGet, path: "/readyz", once: true})
	return err
}

// Status describes nodes and shards.
func (c *Client) Status(ctx context.Context) (v1.Status, error) {
	return get[v1.Status](ctx, c, "/api/v1/status", nil)
}

// Ledger says what became of all messages.
func (c *Client) Ledger(ctx context.Context) (v1.Ledger, error) {
	return get[v1.Ledger](ctx, c, "/api/v1/ledger", nil)
}

// Metrics is the text that Prometheus would scrape from this node.
func (c *Client) Metrics(ctx context.Context) ([]byte, error) {
	return c.text(ctx, "/metrics")
}

// OpenAPI is the description of the API in JSON.
func (c *Client) OpenAPI(ctx context.Context) ([]byte, error) {
	return c.text(ctx, "/openapi.json")
}

func (c *Client) text(ctx context.Context, path string) ([]byte, error) {
	r := &call{method: http.MethodGet, path: path}
	res, err := c.do(ctx, r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		return nil, fmt.Errorf("read response to %s: %w", r, err)
	}
	return b, nil
}

// Init bootstraps the cluster, once in its life; v1.ErrConflict afterwards.
func (c *Client) Init(ctx context.Context, req v1.InitRequest) (v1.Status, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return v1.Status{}, fmt.Errorf("encode init request: %w", err)
	}
	return ask[v1.Status](ctx, c, &call{
		method: http.MethodPost, path: "/api/v1/cluster/init", body: body, once: true,
		header: http.Header{"Content-Type": {"application/json"}},
	})
}

// SetReplicas changes how many copies of every shard are wanted; Status shows how far
// they have followed.
func (c *Client) SetReplicas(ctx context.Context, replicas int) error {
	body, err := json.Marshal(v1.ReplicasRequest{Replicas: replicas})
	if err != nil {
		return fmt.Errorf("encode replicas request: %w", err)
	}
	_, err = ask[v1.ReplicasRequest](ctx, c, &call{
		method: http.MethodPut, path: "/api/v1/cluster/replicas", body: body,
		header: http.Header{"Content-Type": {"application/json"}},
	})
	return err
}

// Drain begins to move leaders and replicas off a node; Status shows how far.
func (c *Client) Drain(ctx context.Context, node v1.NodeID) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodPost, path: "/api/v1/nodes/" + url.PathEscape(string(node)) + "/drain"})
	return err
}

// EndDrain lets a node be used again; Ready on it says when it serves.
func (c *Client) EndDrain(ctx context.Context, node v1.NodeID) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodDelete, path: "/api/v1/nodes/" + url.PathEscape(string(node)) + "/drain"})
	return err
}

// Evict removes a node for ever; v1.ErrConflict while it is alive and holds
// replicas.
func (c *Client) Evict(ctx context.Context, node v1.NodeID) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodPost, path: "/api/v1/nodes/" + url.PathEscape(string(node)) + "/evict"})
	return err
}

// Device describes one device; v1.ErrNotFound when it is not known.
func (c *Client) Device(ctx context.Context, id string) (v1.Device, error) {
	return get[v1.Device](ctx, c, "/api/v1/devices/"+url.PathEscape(id), nil)
}

// Replay publishes a quarantined message again, corrected when payload is not
// nil. It leaves the quarantine only if it is accepted.
func (c *Client) Replay(ctx context.Context, id string, payload []byte) (v1.Counts, error) {
	return counted(ask[v1.Counts](ctx, c, &call{
		method: http.MethodPost, path: "/api/v1/quarantine/" + url.PathEscape(id) + "/replay", body: payload, once: true,
		header: http.Header{"Content-Type": {"application/json"}},
	}))
}

// ReplayAll replays the quarantined messages that q selects, oldest first. After an error, the result covers the completed requests.
func (c *Client) ReplayAll(ctx context.Context, q ListQuery) (v1.QuarantineReplay, error) {
	var total v1.QuarantineReplay
	for {
		query := q.values(total.Next)
		query.Del("limit")
		query.Set("all", "true")
		page, err := ask[v1.QuarantineReplay](ctx, c, &call{method: http.MethodPost, path: "/api/v1/quarantine/replay", query: query, once: true})
		if err != nil {
			return total, err
		}
		total.Replayed += page.Replayed
		total.Kept += page.Kept
		total.Errors = append(total.Errors, page.Errors...)
		total.Next = page.Next
		if page.Next == "" {
			return total, nil
		}
	}
}

// Drop removes a quarantined message for good.
func (c *Client) Drop(ctx context.Context, id string) error {
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodDelete, path: "/api/v1/quarantine/" + url.PathEscape(id), once: true})
	return err
}

// DeadLetter is one row that the database refused, with its whole message.
func (c *Client) DeadLetter(ctx context.Context, id int64) (v1.DeadLetter, error) {
	return get[v1.DeadLetter](ctx, c, fmt.Sprintf("/api/v1/deadletters/%d", id), nil)
}

// ReplayDeadLetter stores a row after all that the database refused.
func (c *Client) ReplayDeadLetter(ctx context.Context, id int64) error {
	return c.act(ctx, http.MethodPost, fmt.Sprintf("/api/v1/deadletters/%d/replay", id))
}

// DropDeadLetter removes a refused row for good.
func (c *Client) DropDeadLetter(ctx context.Context, id int64) error {
	return c.act(ctx, http.MethodDelete, fmt.Sprintf("/api/v1/deadletters/%d", id))
}

// AcceptLoss lets a shard go on whose database has lost rows that the log no
// longer has.
func (c *Client) AcceptLoss(ctx context.Context, shard v1.ShardID) error {
	return c.act(ctx, http.MethodPost, fmt.Sprintf("/api/v1/shards/%d/accept-loss", shard))
}

func (c *Client) act(ctx context.Context, method, path string) error {
	_, err := ask[struct{}](ctx, c, &call{method: method, path: path, once: true})
	return err
}
