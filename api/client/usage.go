package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Usage returns what fills the memory and the disk of each node.
func (c *Client) Usage(ctx context.Context) (v1.Usage, error) {
	return get[v1.Usage](ctx, c, "/api/v1/usage", nil)
}

// PruneSessions counts the selected sessions of offline clients, and ends them if req.Confirm is set. After an error, the
// result has those that were dealt with.
func (c *Client) PruneSessions(ctx context.Context, req v1.PruneSessions) (total v1.PrunedSessions, _ error) {
	for {
		body, err := json.Marshal(req)
		if err != nil {
			return total, fmt.Errorf("encode the selection of sessions: %w", err)
		}
		page, err := ask[v1.PrunedSessions](ctx, c, &call{
			method: http.MethodPost, path: "/api/v1/sessions/prune", body: body, header: http.Header{"Content-Type": {"application/json"}},
		})
		total.Sessions += page.Sessions
		total.Queued += page.Queued
		if len(total.Examples) == 0 {
			total.Examples = page.Examples
		}
		if err != nil || page.Next == "" {
			return total, err
		}
		req.After = page.Next
	}
}
