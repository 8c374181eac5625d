package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// AlertQuery selects alerts. A zero field selects all.
type AlertQuery struct {
	Device, Sensor, Rule, Group string

	Kind         string   // detector, rule, model, gateway or external
	Source       string   // "sluice", or the program that posted a finding
	Severity     string   // the minimum: notice, warning, critical, or a number up to 100
	Attributes   []string // each KEY=VALUE
	Open         *bool
	Acknowledged *bool
	From, To     time.Time // the alert was open at some time in this period; To is exclusive
	OpenedFrom   time.Time // the alert opened at or after this time

	BySeverity bool // most severe first instead of newest first; only for open alerts
	Page       int  // alerts per request; 0 is 10,000
}

func (q *AlertQuery) values(cursor string) url.Values {
	v := listValues(q.Page, cursor, q.From, q.To)
	texts := map[string]string{
		"device": q.Device, "sensor": q.Sensor, "rule": q.Rule, "group": q.Group, "kind": q.Kind, "severity": q.Severity,
		"source": q.Source,
	}
	for name, text := range texts {
		if text != "" {
			v.Set(name, text)
		}
	}
	for name, flag := range map[string]*bool{"open": q.Open, "acknowledged": q.Acknowledged} {
		if flag != nil {
			v.Set(name, strconv.FormatBool(*flag))
		}
	}
	if !q.OpenedFrom.IsZero() {
		v.Set("opened_from", q.OpenedFrom.UTC().Format(time.RFC3339Nano))
	}
	v["attribute"] = q.Attributes
	if q.BySeverity {
		v.Set("order", "severity")
	}
	return v
}

// openValues returns the parameters of the routes that cover all matching open alerts.
func (q *AlertQuery) openValues() url.Values {
	v := q.values("")
	v.Del("limit")
	v.Del("order")
	return v
}

// AlertPage returns one page of alerts. The first page has the cursor "".
func (c *Client) AlertPage(ctx context.Context, q AlertQuery, cursor string) (v1.AlertList, error) {
	return get[v1.AlertList](ctx, c, "/api/v1/alerts", q.values(cursor))
}

// Alerts iterates over all pages. Unlike AlertPage, it fails with v1.ErrUnavailable if the history is incomplete.
func (c *Client) Alerts(ctx context.Context, q AlertQuery) iter.Seq2[v1.Alert, error] {
	return walk(func(cursor string) ([]v1.Alert, string, error) {
		list, err := c.AlertPage(ctx, q, cursor)
		if err == nil && len(list.Warnings) > 0 {
			return nil, "", fmt.Errorf("%w: %s", v1.ErrUnavailable, list.Warnings[0])
		}
		return list.Alerts, list.Next, err
	})
}

// Alert returns one alert, or v1.ErrNotFound.
func (c *Client) Alert(ctx context.Context, id string) (v1.Alert, error) {
	return get[v1.Alert](ctx, c, "/api/v1/alerts/"+url.PathEscape(id), nil)
}

// AlertSummary counts the open alerts that match a query.
func (c *Client) AlertSummary(ctx context.Context, q AlertQuery) (v1.AlertSummary, error) {
	return get[v1.AlertSummary](ctx, c, "/api/v1/alerts/summary", q.openValues())
}

// AcknowledgeAlerts acknowledges the alerts in req.IDs or, with req.All, the open alerts that match a query.
func (c *Client) AcknowledgeAlerts(ctx context.Context, q AlertQuery, req v1.AcknowledgeRequest) (v1.AcknowledgeResult, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return v1.AcknowledgeResult{}, fmt.Errorf("encode acknowledgement: %w", err)
	}
	return ask[v1.AcknowledgeResult](ctx, c, &call{
		method: http.MethodPost, path: "/api/v1/alerts/ack", query: q.openValues(),
		body: body, header: http.Header{"Content-Type": {"application/json"}},
	})
}

// MarkAlertsNormal marks the alerts in req.IDs as normal or, with req.All, the open alerts that match a query.
func (c *Client) MarkAlertsNormal(ctx context.Context, q AlertQuery, req v1.NormalRequest) (v1.NormalResult, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return v1.NormalResult{}, fmt.Errorf("encode selection of alerts: %w", err)
	}
	return ask[v1.NormalResult](ctx, c, &call{
		method: http.MethodPost, path: "/api/v1/alerts/normal", query: q.openValues(),
		body: body, header: http.Header{"Content-Type": {"application/json"}},
	})
}
