package retention

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

func (s *routes) deleteReadingsRoute() {
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "delete-readings", Method: http.MethodDelete, Path: "/api/v1/devices/{id}/readings", Summary: "Permanently delete the readings of one sensor in a time range",
		Description: "Text states and bad values are deleted too. Readings that arrive later are kept, even if they are in the range.",
		Parameters: []*huma.Param{
			httpapi.PathParam("id", "device"), httpapi.Required(httpapi.QueryParam("sensor", "sensor name", httpapi.StringSchema())),
			httpapi.Required(httpapi.QueryParam("from", "Start time, inclusive: RFC 3339, a date in UTC, or Unix seconds or milliseconds.", httpapi.StringSchema())),
			httpapi.Required(httpapi.QueryParam("to", "End time, exclusive.", httpapi.StringSchema())),
		},
	}, func(ctx context.Context, p *httpapi.Params) error {
		d := telemetry.RangeDeletion{Device: p.PathDevice(), Sensor: p.OneSensor()}
		d.From, d.To = p.Period()
		if p.Query.Get("from") == "" || p.Query.Get("to") == "" {
			p.Problemf("from and to are required: specify both ends of the range")
		} else if d.From == d.To {
			p.Problemf("the range is empty because to is exclusive: use a later time")
		}
		if err := p.Err(); err != nil {
			return err
		}
		return s.service.DeleteReadings(ctx, d)
	})
}
