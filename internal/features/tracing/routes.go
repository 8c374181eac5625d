package tracing

import (
	"context"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of traces to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.traceRoutes()

	s.Admit(httpapi.Reading(httpapi.ByPath), "GET", httpapi.DevicePath+"/trace")
}

// TraceQuery selects the latest messages of a device.
type TraceQuery struct {
	Device   string
	From, To int64 // of receipt, microseconds, inclusive and exclusive
	Limit    int   // > 0
}

func (s *routes) traceRoutes() {
	t := s.service
	low, high := 1.0, float64(v1.TraceLimitMax)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "trace", Method: http.MethodGet, Path: "/api/v1/devices/{id}/trace", DefaultStatus: http.StatusOK,
		Summary:     "Trace a device's recent messages and rejections",
		Description: "Traces are kept in memory, limited by trace.memory_mib. from and to filter by time of receipt.",
		Parameters: append(httpapi.PeriodParams(), httpapi.PathParam("id", "device id, or a gateway or client id to see its rejections"),
			httpapi.QueryParam("limit", "messages", &huma.Schema{Type: huma.TypeInteger, Minimum: &low, Maximum: &high, Default: v1.TraceLimitDefault})),
	}, func(ctx context.Context, p *httpapi.Params) (v1.Trace, error) {
		q := TraceQuery{Device: p.Path("id"), Limit: v1.TraceLimitDefault} // that of a client may be any text
		q.From, q.To = p.Period()
		if text := p.Query.Get("limit"); text != "" {
			var err error
			if q.Limit, err = strconv.Atoi(text); err != nil || q.Limit < 1 || q.Limit > v1.TraceLimitMax {
				p.Problemf("invalid limit %q: use a number from 1 to %d, and set to for older messages", text, v1.TraceLimitMax)
			}
		}
		if err := p.Err(); err != nil {
			return v1.Trace{}, err
		}
		dated, err := httpapi.GroupScopeOf(ctx).Periods(ctx, q.Device)
		if err != nil {
			return v1.Trace{}, err
		}
		q.From = max(q.From, dated[q.Device].Current())
		out, err := t.Trace(ctx, q)
		out.Messages = httpapi.NotNil(out.Messages)
		out.Refusals = httpapi.NotNil(out.Refusals)
		out.Nodes = httpapi.NotNil(out.Nodes)
		out.Warnings = httpapi.NotNil(out.Warnings)
		return out, err
	})
}
