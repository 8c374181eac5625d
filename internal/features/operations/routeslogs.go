package operations

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) logRoutes() {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "log", Method: http.MethodGet, Path: "/api/v1/log", Summary: "Get the log level of each node", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *httpapi.Params) (v1.LogLevels, error) {
			levels, err := s.service.LogLevels(ctx, nil)
			return v1.LogLevels{Nodes: httpapi.NotNil(levels)}, err
		})
	httpapi.Receive(s.Server, rbac.Operator, huma.Operation{
		OperationID: "set-log", Method: http.MethodPut, Path: "/api/v1/log", Summary: "Set the log level of running nodes", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, change *v1.LogChange) (v1.LogLevels, error) {
		levels, err := s.service.LogLevels(ctx, change)
		return v1.LogLevels{Nodes: httpapi.NotNil(levels)}, err
	})
}
