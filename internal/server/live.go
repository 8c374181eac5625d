package server

import (
	"context"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Meter tells what goes through the cluster at present.
type Meter interface {
	// Live lists at most so many devices. It answers without a quorum too, and names the nodes that are left out.
	Live(ctx context.Context, devices int) (v1.Live, error)
}

const (
	hotDevicesDefault = 10
)

func (s *Server) liveRoutes() {
	if s.backend.Live == nil {
		return
	}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "live", Method: http.MethodGet, Path: "/api/v1/live", Summary: "Get rates, latencies and backlog per cluster, node and shard, and the busiest devices and clients",
		Parameters:    []*huma.Param{queryParam("devices", "number of busiest devices to return, and of clients for each measure, 0 to 100", &huma.Schema{Type: huma.TypeInteger, Default: hotDevicesDefault})},
		DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.Live, error) {
		devices := hotDevicesDefault
		if text := p.query.Get("devices"); text != "" {
			var err error
			if devices, err = strconv.Atoi(text); err != nil || devices < 0 || devices > v1.HotDevicesMax {
				return v1.Live{}, invalid("invalid devices %q: specify the number of busiest devices to return, from 0 to %d", text, v1.HotDevicesMax)
			}
		}
		live, err := s.backend.Live.Live(ctx, devices)
		live.Nodes, live.Shards, live.Devices = notNil(live.Nodes), notNil(live.Shards), notNil(live.Devices)
		return live, err
	})
}
