package alerts

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// normalPage bounds the alerts of one log entry, each of which changes the detectors of its device.
const normalPage = 1000

func (s *routes) endAfterRoute() {
	httpapi.ReceiveAt(s.Server, rbac.Operator, huma.Operation{
		OperationID: "set-end-after", Method: http.MethodPut, Path: "/api/v1/anomalies/end-after",
		Summary: "Set the time after which a steady critical anomaly ends as not recovered",
	}, func(ctx context.Context, _ *httpapi.Params, req *v1.EndAfter) (v1.EndAfter, error) {
		after, err := v1.ParseEndAfter(req.EndAfter)
		if err != nil {
			return v1.EndAfter{}, err
		}
		return v1.EndAfter{EndAfter: v1.FormatEndAfter(after)}, s.service.SetEndAfter(ctx, after)
	})
}

func (s *routes) markAlertsNormal(ctx context.Context, p *httpapi.Params, req *v1.NormalRequest) (result v1.NormalResult, err error) {
	q := parseSelectedAlerts(p, req.IDs, req.All)
	if req.All && req.Undo {
		p.Problemf("undo needs ids: GET /api/v1/rules lists the muted devices with their alerts")
	}
	if req.All && q.Kind == "" && q.Rule == "" && q.Source == "" { // marking the alert of a rule mutes that rule
		q.Kind = telemetry.AlertDetector
	}
	if err := p.Err(); err != nil {
		return result, err
	}
	marked, err := s.markNormal(ctx, q, req.Undo)
	result.Alerts = len(marked)
	result.Unknown = slices.DeleteFunc(slices.Clone(q.IDs), func(id string) bool { return marked[id] })
	httpapi.AuditDetails(ctx, map[string]string{
		"alerts": strconv.Itoa(result.Alerts), "undo": strconv.FormatBool(req.Undo),
		"selection": fmt.Sprintf("%.500s", cmp.Or(strings.Join(q.IDs, ","), p.Query.Encode(), "all")),
	})
	return result, err
}

// markNormal returns the IDs of the alerts that it has marked, also after an error.
func (s *routes) markNormal(ctx context.Context, q alertquery.Query, undo bool) (map[string]bool, error) {
	marked := map[string]bool{}
	for q.Limit = normalPage; ; {
		page, err := s.alerts.List(ctx, q)
		if err != nil {
			return marked, err
		}
		done, err := s.service.MarkNormal(ctx, page.Alerts, undo)
		if err != nil {
			return marked, err
		}
		for i, ok := range done {
			if ok {
				marked[page.Alerts[i].ID] = true
			}
		}
		if len(page.Alerts) < q.Limit {
			return marked, nil
		}
		q.After = new(alertquery.PositionOf(&page.Alerts[q.Limit-1]))
	}
}
