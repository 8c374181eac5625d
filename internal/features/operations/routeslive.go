package operations

import (
	"context"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

const (
	hotDevicesDefault = 10
)

func (s *routes) liveRoutes() {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "live", Method: http.MethodGet, Path: "/api/v1/live", Summary: "Get rates, latencies and backlog per cluster, node and shard, and the busiest devices and clients",
		Parameters:    []*huma.Param{httpapi.QueryParam("devices", "number of busiest devices to return, and of clients for each measure, 0 to 100", &huma.Schema{Type: huma.TypeInteger, Default: hotDevicesDefault})},
		DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.Live, error) {
		devices := hotDevicesDefault
		if text := p.Query.Get("devices"); text != "" {
			var err error
			if devices, err = strconv.Atoi(text); err != nil || devices < 0 || devices > v1.HotDevicesMax {
				return v1.Live{}, httpapi.Invalidf("invalid devices %q: specify the number of busiest devices to return, from 0 to %d", text, v1.HotDevicesMax)
			}
		}
		live, err := s.service.Live(ctx, devices)
		live.Nodes = httpapi.NotNil(live.Nodes)
		live.Shards = httpapi.NotNil(live.Shards)
		live.Devices = httpapi.NotNil(live.Devices)
		return live, err
	})
}
