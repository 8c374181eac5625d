package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Diagnoses explains missing data. A part of the cluster that does not respond causes a warning, not an error.
type Diagnoses interface {
	Diagnose(ctx context.Context, id string) (v1.Diagnosis, error)
	DiagnoseFleet(ctx context.Context) (v1.DiagnosisSummary, error)
}

// diagnosisRoutes are not in scopedRoutes, because an unread topic belongs to no device group.
func (s *Server) diagnosisRoutes() {
	d := s.backend.Diagnoses
	if d == nil {
		return
	}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "diagnose", Method: http.MethodGet, Path: "/api/v1/diagnosis", DefaultStatus: http.StatusOK,
		Summary:    "Explain why a device or client has no data, with the next step",
		Parameters: []*huma.Param{required(queryParam("id", "device or client id", stringSchema()))},
	}, func(ctx context.Context, p *params) (v1.Diagnosis, error) {
		if p.query.Get("id") == "" {
			p.problem("id is required: GET /api/v1/diagnosis/summary covers all devices")
		}
		if err := p.err(); err != nil {
			return v1.Diagnosis{}, err
		}
		out, err := d.Diagnose(ctx, p.query.Get("id"))
		out.Reasons = notNil(out.Reasons)
		return out, err
	})
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "diagnose-fleet", Method: http.MethodGet, Path: "/api/v1/diagnosis/summary", DefaultStatus: http.StatusOK,
		Summary: "Count the causes of missing data, with examples",
	}, func(ctx context.Context, p *params) (v1.DiagnosisSummary, error) {
		if err := p.err(); err != nil {
			return v1.DiagnosisSummary{}, err
		}
		out, err := d.DiagnoseFleet(ctx)
		out.Causes = notNil(out.Causes)
		return out, err
	})
}
