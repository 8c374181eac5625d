package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

func (s *Server) sensorRoutes(f Fleet) {
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "sensors", Method: http.MethodGet, Path: "/api/v1/sensors", DefaultStatus: http.StatusOK,
		Summary: "List the sensors of all devices, with their declarations",
	}, func(ctx context.Context, p *params) (v1.SensorList, error) {
		if err := p.err(); err != nil {
			return v1.SensorList{}, err
		}
		return f.ListSensors(ctx)
	})
}
