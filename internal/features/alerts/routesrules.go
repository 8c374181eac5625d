package alerts

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// UnevaluatedQuery selects devices for which a rule cannot be evaluated.
type UnevaluatedQuery struct {
	Rule   string
	Reason string // "" is any
	After  string // device
	Limit  int
}

const rulesPath = "/api/v1/rules"

func (s *routes) alertRuleRoutes() {
	rules := scopedRules{s.service, s.alerts}
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "rules", Method: http.MethodGet, Path: rulesPath, Summary: "List alert rules", DefaultStatus: http.StatusOK,
		Parameters: []*huma.Param{
			httpapi.QueryParam("state", "false returns only the definitions, with counts of 0, which is faster", &huma.Schema{Type: huma.TypeBoolean}),
		},
	}, func(ctx context.Context, p *httpapi.Params) (v1.RuleList, error) {
		if state := p.Boolean("state"); p.Err() != nil {
			return v1.RuleList{}, p.Err()
		} else if state != nil && !*state && httpapi.GroupScopeOf(ctx) == nil {
			return v1.RuleList{Rules: httpapi.NotNil(rules.RuleDefinitions(ctx))}, nil
		}
		list, err := rules.ListRules(ctx)
		return v1.RuleList{Rules: httpapi.NotNil(list)}, err
	})
	c := httpapi.Collection{Server: s.Server, Path: rulesPath, Noun: "rule", Kind: "rule", Role: rbac.Operator, SetVerb: "set"}
	httpapi.GetRoute(c, rules.AlertRule)
	httpapi.SetRoute(c, "Create or replace an alert rule", "", rules.SetRule)
	httpapi.DeleteRoute(c, "Delete a rule and close its alerts", rules.RemoveRule)
	s.testRuleRoute(rules)
	s.unevaluatedRoute(rules)
}

func (s *routes) unevaluatedRoute(rules scopedRules) {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "unevaluated-devices", Method: http.MethodGet, Path: rulesPath + "/{name}/unevaluated",
		Summary: "List the devices for which a rule cannot be evaluated, by id", DefaultStatus: http.StatusOK,
		Parameters: append([]*huma.Param{
			httpapi.PathParam("name", "rule name"), httpapi.QueryParam("reason", "only devices with this reason", httpapi.StringSchema()),
		}, httpapi.PageParams(v1.ReadingsLimitMax)...),
	}, func(ctx context.Context, p *httpapi.Params) (list v1.UnevaluatedList, err error) {
		limit := p.Limit(v1.ReadingsLimitMax)
		q := UnevaluatedQuery{Rule: p.Path("name"), Reason: p.Query.Get("reason"), Limit: limit + 1}
		if c := p.Query.Get("cursor"); c != "" {
			if q.After, err = httpapi.DecodeDeviceCursor(c); err != nil {
				p.Problemf("%v", err)
			}
		}
		cursor := func(d *v1.UnevaluatedDevice) string { return httpapi.EncodeDeviceCursor(d.DeviceID) }
		list.Devices, list.Next, err = httpapi.ListPage(ctx, s.Server, p, limit, q, rules.UnevaluatedDevices, cursor)
		return list, err
	})
}

func (s *routes) testRuleRoute(rules scopedRules) {
	httpapi.Receive(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "test-rule", Method: http.MethodPost, Path: rulesPath + "/test", Summary: "Evaluate a rule on stored readings",
		Description: "Saves nothing and runs no actions. Devices are selected by their current attributes.", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, req *v1.RuleTestRequest) (v1.Backtest, error) {
		release, err := s.AcquireRead(ctx)
		if err != nil {
			return v1.Backtest{}, err
		}
		defer release()
		result, err := rules.TestRule(ctx, *req)
		result.Alerts = httpapi.NotNil(result.Alerts)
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
