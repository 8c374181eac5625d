package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Configuration compares the files of the nodes with the values in force.
type Configuration interface {
	ClusterConfiguration(context.Context) v1.Configuration
}

func (s *Server) configurationRoute() {
	if s.backend.Configuration == nil {
		return
	}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "cluster-configuration", Method: http.MethodGet, Path: "/api/v1/cluster/configuration", DefaultStatus: http.StatusOK,
		Summary: "List the cluster-wide configuration in force, and the nodes that differ",
	}, func(ctx context.Context, _ *params) (v1.Configuration, error) {
		return s.backend.Configuration.ClusterConfiguration(ctx), nil
	})
}
