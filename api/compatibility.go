package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

const compatibilityPath = "/api/v1/telemetry/compatibility"

// compatibilityRoute is for writers, whose tokens may read neither the settings nor the status.
func (s *Server) compatibilityRoute() {
	register(s, auth.Telemetry, huma.Operation{
		OperationID: "telemetry-compatibility", Method: http.MethodGet, Path: compatibilityPath, DefaultStatus: http.StatusOK,
		Summary: "Get the earlier meanings that apply to writers of tables",
	}, func(context.Context, *params) (v1.TelemetryCompatibility, error) {
		return v1.TelemetryCompatibility{
			SkipMissingValues: s.backend.Sensors.Meanings().SkipMissingValues,
			UnlimitedTexts:    s.backend.Sensors.Level() >= feature.Version13,
		}, nil
	})
}
