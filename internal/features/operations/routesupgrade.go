package operations

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) upgradeRoutes() {
	httpapi.Register(s.Server, rbac.Admin, huma.Operation{
		OperationID: "finish-upgrade", Method: http.MethodPost, Path: "/api/v1/cluster/upgrade", DefaultStatus: http.StatusOK,
		Summary: "Finish an upgrade by raising the feature level; nodes can no longer be downgraded afterwards",
	}, func(ctx context.Context, _ *httpapi.Params) (v1.Upgraded, error) {
		return s.service.FinishUpgrade(ctx)
	})
}
