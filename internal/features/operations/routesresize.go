package operations

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) resizeRoutes() {
	const path = "/api/v1/cluster/shards"
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "sharding", Method: http.MethodGet, Path: path, Summary: "Get the shard count, resize progress or a resize plan", DefaultStatus: http.StatusOK,
		Parameters: []*huma.Param{httpapi.QueryParam("to", "target shard count to plan for", &huma.Schema{Type: huma.TypeInteger})},
	}, func(ctx context.Context, p *httpapi.Params) (v1.Sharding, error) {
		to := p.PositiveInt("to")
		if err := p.Err(); err != nil {
			return v1.Sharding{}, err
		}
		return s.resizer.Sharding(ctx, to)
	})
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "resize", Method: http.MethodPut, Path: path, Summary: "Split or merge shards", DefaultStatus: http.StatusAccepted,
	}, func(ctx context.Context, r *v1.ResizeRequest) (v1.ResizeRequest, error) {
		return *r, s.resizer.Resize(ctx, r.Shards)
	})
	s.RegisterAction(rbac.Admin, huma.Operation{OperationID: "cancel-resize", Method: http.MethodDelete, Path: path + "/resize", Summary: "Cancel a shard resize"},
		func(ctx context.Context, _ *httpapi.Params) error { return s.resizer.CancelResize(ctx) })
}
