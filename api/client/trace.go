package client

import (
	"cmp"
	"context"
	"net/url"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// TraceQuery selects messages for Trace.
type TraceQuery struct {
	From, To time.Time // of receipt, inclusive and exclusive; zero is open
	Limit    int       // 0 is v1.TraceLimitDefault
}

// Trace tells the way of the latest messages of a device, and what was refused.
func (c *Client) Trace(ctx context.Context, device string, q TraceQuery) (v1.Trace, error) {
	return get[v1.Trace](ctx, c, "/api/v1/devices/"+url.PathEscape(device)+"/trace", listValues(cmp.Or(q.Limit, v1.TraceLimitDefault), "", q.From, q.To))
}

// Diagnose explains why a device or client has no data.
func (c *Client) Diagnose(ctx context.Context, id string) (v1.Diagnosis, error) {
	return get[v1.Diagnosis](ctx, c, "/api/v1/diagnosis", url.Values{"id": {id}})
}

// DiagnoseFleet counts the causes of missing data.
func (c *Client) DiagnoseFleet(ctx context.Context) (v1.DiagnosisSummary, error) {
	return get[v1.DiagnosisSummary](ctx, c, "/api/v1/diagnosis/summary", nil)
}
