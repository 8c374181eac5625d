package server

import (
	"context"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

// Traces tells what has become of the recent messages of a device.
type Traces interface {
	// Trace asks all nodes. One that does not answer is named in the answer, and is no error. A device
	// that nobody knows has a trace too: perhaps all that it has sent was refused.
	Trace(ctx context.Context, q TraceQuery) (v1.Trace, error)
	// TraceRefusal notes a message that was refused before it came to the Ingestor. It does not block, and keeps nothing of p.
	TraceRefusal(p *telemetry.Publish, reason string)
}

// TraceQuery selects the latest messages of a device.
type TraceQuery struct {
	Device   string
	From, To int64 // of receipt, microseconds, inclusive and exclusive
	Limit    int   // > 0
}

func (s *Server) traceRoutes() {
	t := s.backend.Traces
	if t == nil {
		return
	}
	low, high := 1.0, float64(v1.TraceLimitMax)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "trace", Method: http.MethodGet, Path: "/api/v1/devices/{id}/trace", DefaultStatus: http.StatusOK,
		Summary:     "Trace a device's recent messages and rejections",
		Description: "Traces are kept in memory, limited by trace.memory_mib. from and to filter by time of receipt.",
		Parameters: append(periodParams(), pathParam("id", "device id, or a gateway or client id to see its rejections"),
			queryParam("limit", "messages", &huma.Schema{Type: huma.TypeInteger, Minimum: &low, Maximum: &high, Default: v1.TraceLimitDefault})),
	}, func(ctx context.Context, p *params) (v1.Trace, error) {
		q := TraceQuery{Device: p.path("id"), Limit: v1.TraceLimitDefault} // that of a client may be any text
		q.From, q.To = p.period()
		if text := p.query.Get("limit"); text != "" {
			var err error
			if q.Limit, err = strconv.Atoi(text); err != nil || q.Limit < 1 || q.Limit > v1.TraceLimitMax {
				p.problem("invalid limit %q: use a number from 1 to %d, and set to for older messages", text, v1.TraceLimitMax)
			}
		}
		if err := p.err(); err != nil {
			return v1.Trace{}, err
		}
		out, err := t.Trace(ctx, q)
		out.Messages, out.Refusals, out.Nodes, out.Warnings = notNil(out.Messages), notNil(out.Refusals), notNil(out.Nodes), notNil(out.Warnings)
		return out, err
	})
}
