package retention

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

// AddRoutes adds the routes of retention rules and deletions of readings to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.retentionRoutes()
	s.deleteReadingsRoute()
	s.deletionEffectsRoute()
}

func (s *routes) retentionRoutes() {
	const path = "/api/v1/retention"
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "retention-rules", Method: http.MethodGet, Path: path, Summary: "List retention rules", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *httpapi.Params) (v1.RetentionRules, error) {
		return s.service.RetentionRules(ctx)
	})
	parameters := func(more ...*huma.Param) []*huma.Param {
		return append(more,
			httpapi.QueryParam("sensor", "Sensor name; omit for all sensors.", httpapi.StringSchema()),
			httpapi.QueryParam("group", "Device group; omit for all devices.", httpapi.StringSchema()),
			httpapi.QueryParam("dry_run", "Only report the effect.", &huma.Schema{Type: huma.TypeBoolean}),
			httpapi.QueryParam("confirm", "Required if some readings would be kept for less time.", &huma.Schema{Type: huma.TypeBoolean}))
	}
	httpapi.Register(s.Server, rbac.Admin, huma.Operation{
		OperationID: "set-retention", Method: http.MethodPut, Path: path, Summary: "Create or replace a retention rule", DefaultStatus: http.StatusOK,
		Description: "Older readings are permanently replaced by hourly rollups.",
		Parameters:  parameters(httpapi.Required(httpapi.QueryParam("keep", "Whole hours or days, such as 30d, or forever.", httpapi.StringSchema()))),
	}, func(ctx context.Context, p *httpapi.Params) (v1.RetentionChange, error) {
		if p.Query.Get("keep") == "" {
			p.Problemf("keep is required: use a duration such as 30d, or forever")
		}
		return s.changeRetention(ctx, p)
	})
	httpapi.Register(s.Server, rbac.Admin, huma.Operation{
		OperationID: "delete-retention", Method: http.MethodDelete, Path: path, Summary: "Delete a retention rule", DefaultStatus: http.StatusOK,
		Description: "Its readings then follow the remaining rules, which may be shorter.", Parameters: parameters(),
	}, s.changeRetention)
	s.resumeRetentionRoute()
}

func (s *routes) resumeRetentionRoute() {
	httpapi.Register(s.Server, rbac.Admin, huma.Operation{
		OperationID: "resume-retention", Method: http.MethodPost, Path: "/api/v1/retention/resume", DefaultStatus: http.StatusOK,
		Summary:    "Resume the retention rules after a restore or recovery",
		Parameters: []*huma.Param{httpapi.QueryParam("confirm", "Without it, the effect is only reported.", &huma.Schema{Type: huma.TypeBoolean})},
	}, func(ctx context.Context, p *httpapi.Params) (v1.RetentionChange, error) {
		confirm := p.Boolean("confirm")
		if err := p.Err(); err != nil {
			return v1.RetentionChange{}, err
		}
		return s.service.ResumeRetention(ctx, confirm != nil && *confirm)
	})
}

func (s *routes) changeRetention(ctx context.Context, p *httpapi.Params) (v1.RetentionChange, error) {
	for _, name := range []string{"sensor", "group"} {
		if p.Query.Has(name) && p.Query.Get(name) == "" { // an unset variable must not select everything
			p.Problemf("%s is empty: specify a name, or omit it to select all", name)
		}
	}
	dryRun, confirm := p.Boolean("dry_run"), p.Boolean("confirm")
	if err := p.Err(); err != nil {
		return v1.RetentionChange{}, err
	}
	rule := v1.RetentionRule{Sensor: p.Query.Get("sensor"), Group: p.Query.Get("group"), Keep: p.Query.Get("keep")}
	s.AuditPrevious(ctx, "retention")
	return s.service.ChangeRetention(ctx, rule, dryRun != nil && *dryRun, confirm != nil && *confirm)
}
