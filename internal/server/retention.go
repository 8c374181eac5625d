package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Retention manages the rules that expire readings by sensor and group.
type Retention interface {
	RetentionRules(context.Context) (v1.RetentionRules, error)
	// ChangeRetention sets a rule, or deletes it if its Keep is empty. It returns ErrInvalid for an invalid rule and
	// ErrNotFound for a missing one. ErrConflict refuses a rule beyond store.retention, and a shortening without confirm.
	ChangeRetention(ctx context.Context, rule v1.RetentionRule, dryRun, confirm bool) (v1.RetentionChange, error)
	// ResumeRetention ends the pause of the rules after a restore. Without confirm, it only reports the effect.
	ResumeRetention(ctx context.Context, confirm bool) (v1.RetentionChange, error)
}

func (s *Server) retentionRoutes() {
	if s.backend.Retention == nil {
		return
	}
	const path = "/api/v1/retention"
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "retention-rules", Method: http.MethodGet, Path: path, Summary: "List retention rules", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *params) (v1.RetentionRules, error) {
		return s.backend.Retention.RetentionRules(ctx)
	})
	parameters := func(more ...*huma.Param) []*huma.Param {
		return append(more,
			queryParam("sensor", "Sensor name; omit for all sensors.", stringSchema()),
			queryParam("group", "Device group; omit for all devices.", stringSchema()),
			queryParam("dry_run", "Only report the effect.", &huma.Schema{Type: huma.TypeBoolean}),
			queryParam("confirm", "Required if some readings would be kept for less time.", &huma.Schema{Type: huma.TypeBoolean}))
	}
	register(s, rbac.Admin, huma.Operation{
		OperationID: "set-retention", Method: http.MethodPut, Path: path, Summary: "Create or replace a retention rule", DefaultStatus: http.StatusOK,
		Description: "Older readings are permanently replaced by hourly rollups.",
		Parameters:  parameters(required(queryParam("keep", "Whole hours or days, such as 30d, or forever.", stringSchema()))),
	}, func(ctx context.Context, p *params) (v1.RetentionChange, error) {
		if p.query.Get("keep") == "" {
			p.problem("keep is required: use a duration such as 30d, or forever")
		}
		return s.changeRetention(ctx, p)
	})
	register(s, rbac.Admin, huma.Operation{
		OperationID: "delete-retention", Method: http.MethodDelete, Path: path, Summary: "Delete a retention rule", DefaultStatus: http.StatusOK,
		Description: "Its readings then follow the remaining rules, which may be shorter.", Parameters: parameters(),
	}, s.changeRetention)
	s.resumeRetentionRoute()
}

func (s *Server) resumeRetentionRoute() {
	register(s, rbac.Admin, huma.Operation{
		OperationID: "resume-retention", Method: http.MethodPost, Path: "/api/v1/retention/resume", DefaultStatus: http.StatusOK,
		Summary:    "Resume the retention rules after a restore or recovery",
		Parameters: []*huma.Param{queryParam("confirm", "Without it, the effect is only reported.", &huma.Schema{Type: huma.TypeBoolean})},
	}, func(ctx context.Context, p *params) (v1.RetentionChange, error) {
		confirm := p.boolean("confirm")
		if err := p.err(); err != nil {
			return v1.RetentionChange{}, err
		}
		return s.backend.Retention.ResumeRetention(ctx, confirm != nil && *confirm)
	})
}

func (s *Server) changeRetention(ctx context.Context, p *params) (v1.RetentionChange, error) {
	for _, name := range []string{"sensor", "group"} {
		if p.query.Has(name) && p.query.Get(name) == "" { // an unset variable must not select everything
			p.problem("%s is empty: specify a name, or omit it to select all", name)
		}
	}
	dryRun, confirm := p.boolean("dry_run"), p.boolean("confirm")
	if err := p.err(); err != nil {
		return v1.RetentionChange{}, err
	}
	rule := v1.RetentionRule{Sensor: p.query.Get("sensor"), Group: p.query.Get("group"), Keep: p.query.Get("keep")}
	s.auditPrevious(ctx, "retention")
	return s.backend.Retention.ChangeRetention(ctx, rule, dryRun != nil && *dryRun, confirm != nil && *confirm)
}
