package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/server/snippet"
)

func (s *Server) connectionRoute() {
	if s.backend.Listeners == nil {
		return
	}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "device-connection", Method: http.MethodGet, Path: "/api/v1/devices/{id}/connection", DefaultStatus: http.StatusOK,
		Summary:     "Get the address, CA and topic for a device, with examples that publish a reading",
		Description: "The device need not exist. The response contains no secret.",
		Parameters: []*huma.Param{
			pathParam("id", "device"),
			queryParam("password", "the device has a password instead of a token", &huma.Schema{Type: huma.TypeBoolean}),
		},
	}, func(_ context.Context, p *params) (v1.DeviceConnection, error) {
		id := p.pathDevice()
		password := p.boolean("password")
		if err := p.err(); err != nil {
			return v1.DeviceConnection{}, err
		}
		return snippet.Connection(s.backend.Listeners(), id, password == nil || !*password), nil
	})
}
