package diagnosis

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of diagnoses to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.diagnosisRoutes()
}

// diagnosisRoutes are not in scopedRoutes, because an unread topic belongs to no device group.
func (s *routes) diagnosisRoutes() {
	d := s.service
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "diagnose", Method: http.MethodGet, Path: "/api/v1/diagnosis", DefaultStatus: http.StatusOK,
		Summary:    "Explain why a device or client has no data, with the next step",
		Parameters: []*huma.Param{httpapi.Required(httpapi.QueryParam("id", "device or client id", httpapi.StringSchema()))},
	}, func(ctx context.Context, p *httpapi.Params) (v1.Diagnosis, error) {
		if p.Query.Get("id") == "" {
			p.Problemf("id is required: GET /api/v1/diagnosis/summary covers all devices")
		}
		if err := p.Err(); err != nil {
			return v1.Diagnosis{}, err
		}
		out, err := d.Diagnose(ctx, p.Query.Get("id"))
		out.Reasons = httpapi.NotNil(out.Reasons)
		return out, err
	})
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "diagnose-fleet", Method: http.MethodGet, Path: "/api/v1/diagnosis/summary", DefaultStatus: http.StatusOK,
		Summary: "Count the causes of missing data, with examples",
	}, func(ctx context.Context, p *httpapi.Params) (v1.DiagnosisSummary, error) {
		if err := p.Err(); err != nil {
			return v1.DiagnosisSummary{}, err
		}
		out, err := d.DiagnoseFleet(ctx)
		out.Causes = httpapi.NotNil(out.Causes)
		return out, err
	})
}
