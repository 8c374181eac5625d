package fleet

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/fleet/snippet"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) connectionRoute() {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "device-connection", Method: http.MethodGet, Path: "/api/v1/devices/{id}/connection", DefaultStatus: http.StatusOK,
		Summary:     "Get the address, CA and topic for a device, with examples that publish a reading",
		Description: "The device need not exist. The response contains no secret.",
		Parameters: []*huma.Param{
			httpapi.PathParam("id", "device"),
			httpapi.QueryParam("password", "the device has a password instead of a token", &huma.Schema{Type: huma.TypeBoolean}),
		},
	}, func(_ context.Context, p *httpapi.Params) (v1.DeviceConnection, error) {
		id := p.PathDevice()
		password := p.Boolean("password")
		if err := p.Err(); err != nil {
			return v1.DeviceConnection{}, err
		}
		return snippet.Connection(s.listeners(), id, password == nil || !*password), nil
	})
}
