package fleet

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

func healthOf(ctx context.Context, f *Service, id string) (v1.DeviceHealth, error) {
	found, err := f.Health(ctx, DeviceQuery{IDs: []string{id}, Now: clock.Micros(time.Now())})
	switch {
	case err != nil:
		return v1.DeviceHealth{}, err
	case len(found) == 0:
		return v1.DeviceHealth{}, fmt.Errorf("device %q: %w", id, v1.ErrNotFound)
	}
	return found[0], nil
}

func (s *routes) healthRoutes(f *Service) {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "device-health", Method: http.MethodGet, Path: "/api/v1/devices/{id}/health", Summary: "Get a device's state, groups, reporting rate, battery and signal",
		Parameters: []*huma.Param{httpapi.PathParam("id", "device")}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.DeviceHealth, error) {
		id := p.PathDevice()
		if err := p.Err(); err != nil {
			return v1.DeviceHealth{}, err
		}
		return healthOf(ctx, f, id)
	})
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "fleet-health", Method: http.MethodGet, Path: "/api/v1/health", Summary: "List device health by id, including devices that only have credentials",
		Parameters: append([]*huma.Param{
			httpapi.QueryParam("where", `filter expression, such as group = "lamps" and (battery_days < 30 or rate < 6)`, httpapi.StringSchema()),
		}, httpapi.PageParams(v1.ReadingsLimitMax)...), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (list v1.HealthList, err error) {
		now, limit := time.Now(), p.Limit(v1.ReadingsLimitMax)
		q := DeviceQuery{Where: p.Query.Get("where"), Now: clock.Micros(now), Limit: limit + 1}
		if c := p.Query.Get("cursor"); c != "" {
			if q.After, err = httpapi.DecodeDeviceCursor(c); err != nil {
				p.Problemf("%v", err)
			}
		}
		if _, err := filter.Parse(q.Where, now); err != nil && p.Query.Has("where") {
			p.Problemf("%v", err)
		}
		list.Devices, list.Next, err = httpapi.ListPage(ctx, s.Server, p, limit, q, f.Health, func(d *v1.DeviceHealth) string { return httpapi.EncodeDeviceCursor(d.ID) })
		return list, err
	})
}
