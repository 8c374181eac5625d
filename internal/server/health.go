package server

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

func healthOf(ctx context.Context, f Fleet, id string) (v1.DeviceHealth, error) {
	found, err := f.Health(ctx, DeviceQuery{IDs: []string{id}, Now: clock.Micros(time.Now())})
	switch {
	case err != nil:
		return v1.DeviceHealth{}, err
	case len(found) == 0:
		return v1.DeviceHealth{}, fmt.Errorf("device %q: %w", id, v1.ErrNotFound)
	}
	return found[0], nil
}

func (s *Server) healthRoutes(f Fleet) {
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "device-health", Method: http.MethodGet, Path: "/api/v1/devices/{id}/health", Summary: "Get a device's state, groups, reporting rate, battery and signal",
		Parameters: []*huma.Param{pathParam("id", "device")}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.DeviceHealth, error) {
		id := p.pathDevice()
		if err := p.err(); err != nil {
			return v1.DeviceHealth{}, err
		}
		return healthOf(ctx, f, id)
	})
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "fleet-health", Method: http.MethodGet, Path: "/api/v1/health", Summary: "List device health by id, including devices that only have credentials",
		Parameters: append([]*huma.Param{
			queryParam("where", `filter expression, such as group = "lamps" and (battery_days < 30 or rate < 6)`, stringSchema()),
		}, pageParams(v1.ReadingsLimitMax)...), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (list v1.HealthList, err error) {
		now, limit := time.Now(), p.limit(v1.ReadingsLimitMax)
		q := DeviceQuery{Where: p.query.Get("where"), Now: clock.Micros(now), Limit: limit + 1}
		if c := p.query.Get("cursor"); c != "" {
			if q.After, err = decodeDeviceCursor(c); err != nil {
				p.problem("%v", err)
			}
		}
		if _, err := filter.Parse(q.Where, now); err != nil && p.query.Has("where") {
			p.problem("%v", err)
		}
		list.Devices, list.Next, err = listed(ctx, s, p, limit, q, f.Health, func(d *v1.DeviceHealth) string { return encodeDeviceCursor(d.ID) })
		return list, err
	})
}
