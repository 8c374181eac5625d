package server

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// searchParams say which devices are listed or counted.
func searchParams() []*huma.Param {
	return []*huma.Param{
		queryParam("where", `filter expression, such as attributes.model = "x1" and (last_seen < -1h or anomaly)`, stringSchema()),
		queryParam("search", "up to 8 case-insensitive search terms; each must occur in the device id or an attribute value", stringSchema()),
		queryParam("registered", "true includes devices that only have credentials", &huma.Schema{Type: huma.TypeBoolean}),
		queryParam("silent", "true selects the active devices that are silent", &huma.Schema{Type: huma.TypeBoolean}),
	}
}

// search reads them.
func (p *params) search() DeviceQuery {
	now, registered := time.Now(), p.boolean("registered")
	q := DeviceQuery{Where: p.query.Get("where"), Now: clock.Micros(now), Search: p.query.Get("search"), Registered: registered != nil && *registered}
	if silent := p.boolean("silent"); silent != nil {
		q.Silent = *silent
		if !q.Silent {
			p.problem("silent is false: omit it to select all devices")
		}
	}
	if p.query.Has("where") {
		if _, err := filter.Parse(q.Where, now); err != nil {
			p.problem("%v", err)
		}
	}
	if _, err := filter.ParseSearch(q.Search); err != nil {
		p.problem("%v", err)
	}
	return q
}

func (s *Server) countRoute(f Fleet) {
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "device-count", Method: http.MethodGet, Path: "/api/v1/device-count", Summary: "Count the devices that GET /api/v1/devices would list",
		Parameters: append(searchParams(), afterWriteParam()), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (count v1.DeviceCount, err error) {
		q := p.search()
		release, err := s.beginRead(ctx, p, "")
		if err != nil {
			return count, err
		}
		defer release()
		count.Devices, err = f.CountDevices(ctx, q)
		return count, err
	})
}
