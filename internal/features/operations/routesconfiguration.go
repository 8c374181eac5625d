package operations

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) configurationRoute() {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "cluster-configuration", Method: http.MethodGet, Path: "/api/v1/cluster/configuration", DefaultStatus: http.StatusOK,
		Summary: "List the cluster-wide configuration in force, and the nodes that differ",
	}, func(ctx context.Context, _ *httpapi.Params) (v1.Configuration, error) {
		return s.service.ClusterConfiguration(ctx), nil
	})
}
