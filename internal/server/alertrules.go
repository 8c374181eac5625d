package server

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// UnevaluatedQuery selects devices for which a rule cannot be evaluated.
type UnevaluatedQuery struct {
	Rule   string
	Reason string // "" is any
	After  string // device
	Limit  int
}

const rulesPath = "/api/v1/rules"

func (s *Server) alertRuleRoutes(f Fleet) {
	rules := scopedRules{f}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "rules", Method: http.MethodGet, Path: rulesPath, Summary: "List alert rules", DefaultStatus: http.StatusOK,
		Parameters: []*huma.Param{
			queryParam("state", "false returns only the definitions, with counts of 0, which is faster", &huma.Schema{Type: huma.TypeBoolean}),
		},
	}, func(ctx context.Context, p *params) (v1.RuleList, error) {
		if state := p.boolean("state"); p.err() != nil {
			return v1.RuleList{}, p.err()
		} else if state != nil && !*state && groupsOf(ctx) == nil {
			return v1.RuleList{Rules: notNil(rules.RuleDefinitions(ctx))}, nil
		}
		list, err := rules.ListRules(ctx)
		return v1.RuleList{Rules: notNil(list)}, err
	})
	c := collection{Server: s, path: rulesPath, noun: "rule", kind: "rule", role: rbac.Operator, setVerb: "set"}
	getRoute(c, rules.AlertRule)
	setRoute(c, "Create or replace an alert rule", "", rules.SetRule)
	deleteRoute(c, "Delete a rule and close its alerts", f.RemoveRule)
	s.testRuleRoute(rules)
	s.unevaluatedRoute(rules)
}

func (s *Server) unevaluatedRoute(rules Fleet) {
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "unevaluated-devices", Method: http.MethodGet, Path: rulesPath + "/{name}/unevaluated",
		Summary: "List the devices for which a rule cannot be evaluated, by id", DefaultStatus: http.StatusOK,
		Parameters: append([]*huma.Param{
			pathParam("name", "rule name"), queryParam("reason", "only devices with this reason", stringSchema()),
		}, pageParams(v1.ReadingsLimitMax)...),
	}, func(ctx context.Context, p *params) (list v1.UnevaluatedList, err error) {
		limit := p.limit(v1.ReadingsLimitMax)
		q := UnevaluatedQuery{Rule: p.path("name"), Reason: p.query.Get("reason"), Limit: limit + 1}
		if c := p.query.Get("cursor"); c != "" {
			if q.After, err = decodeDeviceCursor(c); err != nil {
				p.problem("%v", err)
			}
		}
		cursor := func(d *v1.UnevaluatedDevice) string { return encodeDeviceCursor(d.DeviceID) }
		list.Devices, list.Next, err = listed(ctx, s, p, limit, q, rules.UnevaluatedDevices, cursor)
		return list, err
	})
}

func (s *Server) testRuleRoute(rules Fleet) {
	receive(s, rbac.Viewer, huma.Operation{
		OperationID: "test-rule", Method: http.MethodPost, Path: rulesPath + "/test", Summary: "Evaluate a rule on stored readings",
		Description: "Saves nothing and runs no actions. Devices are selected by their current attributes.", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, req *v1.RuleTestRequest) (v1.Backtest, error) {
		release, err := s.acquireRead(ctx)
		if err != nil {
			return v1.Backtest{}, err
		}
		defer release()
		result, err := rules.TestRule(ctx, *req)
		result.Alerts = notNil(result.Alerts)
		return result, err
	})
}

// ruleDetails are the fields of a rule in the audit log. As for commands and shadows, it omits the content of actions.
func ruleDetails(r *v1.RuleDefinition) map[string]string {
	d := map[string]string{"where": r.Condition, "severity": fmt.Sprint(r.Severity), "clear_after": r.ClearAfter}
	for key, value := range map[string]string{
		"for": r.For, "within": r.Within, "clear": r.Clear, "devices": r.Devices, "no_data": r.NoData,
		"on_open": actionDetails(r.OnOpen), "on_clear": actionDetails(r.OnClear),
	} {
		if value != "" {
			d[key] = value
		}
	}
	if r.Schedule != "" {
		d["schedule"] = r.Schedule
		d["time_zone"] = r.TimeZone
	}
	return d
}

func actionDetails(a *v1.RuleAction) string {
	if a == nil {
		return ""
	}
	return a.Summary()
}
