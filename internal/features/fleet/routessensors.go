package fleet

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) sensorRoutes(f *Service) {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "sensors", Method: http.MethodGet, Path: "/api/v1/sensors", DefaultStatus: http.StatusOK,
		Summary: "List the sensors of all devices, with their declarations",
	}, func(ctx context.Context, p *httpapi.Params) (v1.SensorList, error) {
		if err := p.Err(); err != nil {
			return v1.SensorList{}, err
		}
		return f.ListSensors(ctx)
	})
}
