package fleet

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// searchParams say which devices are listed or counted.
func searchParams() []*huma.Param {
	return []*huma.Param{
		httpapi.QueryParam("where", `filter expression, such as attributes.model = "x1" and (last_seen < -1h or anomaly)`, httpapi.StringSchema()),
		httpapi.QueryParam("search", "up to 8 case-insensitive search terms; each must occur in the device id or an attribute value", httpapi.StringSchema()),
		httpapi.QueryParam("registered", "true includes devices that only have credentials", &huma.Schema{Type: huma.TypeBoolean}),
		httpapi.QueryParam("silent", "true selects the active devices that are silent", &huma.Schema{Type: huma.TypeBoolean}),
	}
}

// parseSearch reads them.
func parseSearch(p *httpapi.Params) DeviceQuery {
	now, registered := time.Now(), p.Boolean("registered")
	q := DeviceQuery{Where: p.Query.Get("where"), Now: clock.Micros(now), Search: p.Query.Get("search"), Registered: registered != nil && *registered}
	if silent := p.Boolean("silent"); silent != nil {
		q.Silent = *silent
		if !q.Silent {
			p.Problemf("silent is false: omit it to select all devices")
		}
	}
	if p.Query.Has("where") {
		if _, err := filter.Parse(q.Where, now); err != nil {
			p.Problemf("%v", err)
		}
	}
	if _, err := filter.ParseSearch(q.Search); err != nil {
		p.Problemf("%v", err)
	}
	return q
}

func (s *routes) countRoute(f *Service) {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "device-count", Method: http.MethodGet, Path: "/api/v1/device-count", Summary: "Count the devices that GET /api/v1/devices would list",
		Parameters: append(searchParams(), httpapi.AfterWriteParam()), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (count v1.DeviceCount, err error) {
		q := parseSearch(p)
		release, err := s.BeginRead(ctx, p, "")
		if err != nil {
			return count, err
		}
		defer release()
		count.Devices, err = f.CountDevices(ctx, q)
		return count, err
	})
}
