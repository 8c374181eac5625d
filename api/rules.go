package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/auth"
)

func testRoute[Request any](s *Server, id, path string, test func(context.Context, Request) (v1.Backtest, error)) {
	receive(s, auth.Viewer, huma.Operation{
		OperationID: id, Method: http.MethodPost, Path: path, Summary: "Evaluate a rule on stored readings",
		Description: "Saves nothing and runs no actions. Devices are selected by their current attributes.", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, req *Request) (v1.Backtest, error) {
		release, err := s.acquireRead(ctx)
		if err != nil {
			return v1.Backtest{}, err
		}
		defer release()
		result, err := test(ctx, *req)
		result.Alerts = notNil(result.Alerts)
		return result, err
	})
}

// ruleDetails are the fields of a rule in the audit log. As for commands and shadows, it omits the content of actions.
func ruleDetails(r *v1.HealthRuleRequest) map[string]string {
	d := map[string]string{"where": r.Where, "severity": fmt.Sprint(r.Severity), "clear_after": r.ClearAfter}
	for key, value := range map[string]string{"for": r.For, "within": r.Within, "clear": r.Clear, "devices": r.Devices, "on_open": actionDetails(r.OnOpen), "on_clear": actionDetails(r.OnClear)} {
		if value != "" {
			d[key] = value
		}
	}
	return d
}

func actionDetails(a *v1.RuleAction) string {
	if a == nil {
		return ""
	}
	return a.Summary()
}
