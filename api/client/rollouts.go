package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const rolloutsPath = firmwarePath + "/rollouts"

func rolloutPath(id string) string { return rolloutsPath + "/" + url.PathEscape(id) }

// StartRollout begins one, and returns when its first devices have the job. It is not repeated.
func (c *Client) StartRollout(ctx context.Context, q v1.RolloutRequest) (v1.Rollout, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return v1.Rollout{}, fmt.Errorf("encode request: %w", err)
	}
	return ask[v1.Rollout](ctx, c, &call{method: http.MethodPost, path: rolloutsPath, body: body, header: http.Header{"Content-Type": {"application/json"}}, once: true})
}

// Rollouts lists them, the newest first.
func (c *Client) Rollouts(ctx context.Context) ([]v1.Rollout, error) {
	list, err := get[v1.RolloutList](ctx, c, rolloutsPath, nil)
	return list.Rollouts, err
}

// Rollout tells how far one is, and how its devices are.
func (c *Client) Rollout(ctx context.Context, id string) (v1.Rollout, error) {
	return get[v1.Rollout](ctx, c, rolloutPath(id), nil)
}

// PauseRollout gives the firmware to no further device until ResumeRollout.
func (c *Client) PauseRollout(ctx context.Context, id string) error {
	return c.act(ctx, http.MethodPost, rolloutPath(id)+"/pause")
}

// ResumeRollout ends a pause.
func (c *Client) ResumeRollout(ctx context.Context, id string) error {
	return c.act(ctx, http.MethodPost, rolloutPath(id)+"/resume")
}

// AdvanceRollout ends the present stage, whatever speaks against it.
func (c *Client) AdvanceRollout(ctx context.Context, id string) error {
	return c.act(ctx, http.MethodPost, rolloutPath(id)+"/advance")
}

// CancelRollout ends one; devices that have the firmware keep it.
func (c *Client) CancelRollout(ctx context.Context, id string) error {
	return c.act(ctx, http.MethodPost, rolloutPath(id)+"/cancel")
}

// RollBack halts one, and gives its devices the version that they had, or else fallback, which may be "".
func (c *Client) RollBack(ctx context.Context, id, fallback string) error {
	query := url.Values{}
	if fallback != "" {
		query.Set("fallback", fallback)
	}
	_, err := ask[struct{}](ctx, c, &call{method: http.MethodPost, path: rolloutPath(id) + "/rollback", query: query})
	return err
}

// DeleteRollout forgets one that has ended, with its jobs.
func (c *Client) DeleteRollout(ctx context.Context, id string) error {
	return c.act(ctx, http.MethodDelete, rolloutPath(id))
}
