package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func rulePath(name string) string { return "/api/v1/rules/" + url.PathEscape(name) }

// Rules lists all rules by name.
func (c *Client) Rules(ctx context.Context) ([]v1.Rule, error) {
	list, err := get[v1.RuleList](ctx, c, "/api/v1/rules", nil)
	return list.Rules, err
}

// Rule returns one rule, or v1.ErrNotFound.
func (c *Client) Rule(ctx context.Context, name string) (v1.Rule, error) {
	return get[v1.Rule](ctx, c, rulePath(name), nil)
}

// SetRule creates or replaces a rule. It returns when every shard has the rule.
func (c *Client) SetRule(ctx context.Context, name string, rule v1.RuleDefinition) (v1.Rule, error) {
	return sendRepeatable[v1.Rule](ctx, c, http.MethodPut, rulePath(name), rule)
}

// RemoveRule removes a rule and closes its alerts.
func (c *Client) RemoveRule(ctx context.Context, name string) error {
	return c.act(ctx, http.MethodDelete, rulePath(name))
}

// TestRule evaluates a rule on stored readings. It saves nothing and runs no actions.
func (c *Client) TestRule(ctx context.Context, req v1.RuleTestRequest) (v1.Backtest, error) {
	return sendRepeatable[v1.Backtest](ctx, c, http.MethodPost, "/api/v1/rules/test", req)
}

// UnevaluatedDevices returns a page of the devices for which a rule cannot be evaluated. reason, cursor and limit are optional.
func (c *Client) UnevaluatedDevices(ctx context.Context, rule, reason, cursor string, limit int) (v1.UnevaluatedList, error) {
	query := url.Values{}
	if reason != "" {
		query.Set("reason", reason)
	}
	if cursor != "" {
		query.Set("cursor", cursor)
	}
	if limit > 0 {
		query.Set("limit", strconv.Itoa(limit))
	}
	return get[v1.UnevaluatedList](ctx, c, rulePath(rule)+"/unevaluated", query)
}
