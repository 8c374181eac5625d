package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

// Corrections removes wrong readings.
type Corrections interface {
	// DeleteReadings deletes the readings selected by Device, Sensor, From and To. When it returns, no query includes them.
	// It returns ErrNotFound for an unknown device.
	DeleteReadings(ctx context.Context, d telemetry.RangeDeletion) error
}

func (s *Server) deleteReadingsRoute() {
	if s.backend.Corrections == nil {
		return
	}
	s.act(rbac.Operator, huma.Operation{
		OperationID: "delete-readings", Method: http.MethodDelete, Path: "/api/v1/devices/{id}/readings", Summary: "Permanently delete the readings of one sensor in a time range",
		Description: "Text states and bad values are deleted too. Readings that arrive later are kept, even if they are in the range.",
		Parameters: []*huma.Param{
			pathParam("id", "device"), required(queryParam("sensor", "sensor name", stringSchema())),
			required(queryParam("from", "Start time, inclusive: RFC 3339, a date in UTC, or Unix seconds or milliseconds.", stringSchema())),
			required(queryParam("to", "End time, exclusive.", stringSchema())),
		},
	}, func(ctx context.Context, p *params) error {
		d := telemetry.RangeDeletion{Device: p.pathDevice(), Sensor: p.oneSensor()}
		d.From, d.To = p.period()
		if p.query.Get("from") == "" || p.query.Get("to") == "" {
			p.problem("from and to are required: specify both ends of the range")
		} else if d.From == d.To {
			p.problem("the range is empty because to is exclusive: use a later time")
		}
		if err := p.err(); err != nil {
			return err
		}
		return s.backend.Corrections.DeleteReadings(ctx, d)
	})
}
