package server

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
	"github.com/sluice-iot/sluice/internal/features/alerts"
	"github.com/sluice-iot/sluice/internal/features/alerts/history"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// Alerts lists and acknowledges the alerts of all kinds. It is implemented by history.Service.
type Alerts interface {
	List(context.Context, alertquery.Query) (history.Result, error)
	Summary(context.Context, alertquery.Query) (v1.AlertSummary, error)
	Acknowledge(ctx context.Context, q alertquery.Query, user string) (count int, unknown []string, err error)
}

const (
	ackIDsMax       = 10_000
	ackBodyBytesMax = 2 << 20
)

func (s *Server) alertRoutes() {
	const path = "/api/v1/alerts"
	order := queryParam("order", "time (default) for newest first, or severity for most severe first, which needs open=true", stringSchema())
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "alerts", Method: http.MethodGet, Path: path, Summary: "List open and closed alerts",
		Parameters: slices.Concat(alertParams(), []*huma.Param{order}, pageParams(v1.ReadingsLimitMax)), DefaultStatus: http.StatusOK,
	}, s.listAlerts)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "alert-summary", Method: http.MethodGet, Path: path + "/summary", Summary: "Count the open alerts",
		Parameters: alertParams(), DefaultStatus: http.StatusOK,
	}, s.summarizeAlerts)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "alert", Method: http.MethodGet, Path: path + "/{id}", Summary: "Get an alert",
		Parameters: []*huma.Param{pathParam("id", "alert id")}, DefaultStatus: http.StatusOK,
	}, s.getAlert)
	receiveAt(s, rbac.Operator, huma.Operation{
		OperationID: "acknowledge-alerts", Method: http.MethodPost, Path: path + "/ack",
		Summary:    "Acknowledge alerts: record the user and stop further notifications until they close",
		Parameters: alertParams(), MaxBodyBytes: ackBodyBytesMax,
	}, s.acknowledgeAlerts)
	receiveAt(s, rbac.Operator, huma.Operation{
		OperationID: "mark-alerts-normal", Method: http.MethodPost, Path: path + "/normal",
		Summary:    "Mark alerts as normal: close them as not recovered, and accept their state or mute their rule",
		Parameters: alertParams(), MaxBodyBytes: ackBodyBytesMax,
	}, s.markAlertsNormal)
}

// alertPage returns q.Limit alerts.
func (s *Server) alertPage(ctx context.Context, p *params, q alertquery.Query) (list v1.AlertList, err error) {
	limit := q.Limit
	q.Limit++
	ask := func(ctx context.Context, q alertquery.Query) ([]telemetry.Anomaly, error) {
		result, err := s.backend.Alerts.List(ctx, q)
		if result.Warning != "" {
			list.Warnings = []string{result.Warning}
		}
		return result.Alerts, err
	}
	found, next, err := listed(ctx, s, p, limit, q, ask, func(a *telemetry.Anomaly) string { return alertCursor(&q, a) })
	list.Alerts, list.Next = make([]v1.Alert, len(found)), next
	for i := range found {
		list.Alerts[i] = alerts.AlertOf(&found[i])
	}
	return list, err
}

func (s *Server) listAlerts(ctx context.Context, p *params) (v1.AlertList, error) {
	q := p.alertQuery()
	switch order := p.query.Get("order"); {
	case order == "" || order == "time":
	case order != "severity":
		p.problem("order is %.40q: must be time or severity", order)
	case q.NeedsStore():
		p.problem("order=severity needs open=true: filter closed alerts with severity instead")
	default:
		q.BySeverity = true
	}
	p.alertPaging(&q)
	return s.alertPage(ctx, p, q)
}

func (s *Server) getAlert(ctx context.Context, p *params) (v1.Alert, error) {
	q := alertquery.All(1)
	q.IDs = []string{p.storable("id", p.path("id"))}
	switch list, err := s.alertPage(ctx, p, q); {
	case err != nil:
		return v1.Alert{}, err
	case len(list.Alerts) > 0:
		return list.Alerts[0], nil
	case len(list.Warnings) > 0:
		return v1.Alert{}, &UnavailableError{Reason: list.Warnings[0]}
	}
	return v1.Alert{}, newProblem(http.StatusNotFound, "alert %.140q does not exist or has expired: see GET /api/v1/alerts", q.IDs[0])
}

func (s *Server) summarizeAlerts(ctx context.Context, p *params) (v1.AlertSummary, error) {
	q := p.openAlertQuery()
	if err := p.err(); err != nil {
		return v1.AlertSummary{}, err
	}
	release, err := s.acquireRead(ctx)
	if err != nil {
		return v1.AlertSummary{}, err
	}
	defer release()
	return s.backend.Alerts.Summary(ctx, q)
}

// selectedAlerts returns the query for the IDs of a body, or with all for the open alerts that match the parameters.
func (p *params) selectedAlerts(ids []string, all bool) alertquery.Query {
	q := alertquery.All(0)
	switch {
	case all == (len(ids) > 0):
		p.problem("the body needs either ids or all")
	case len(ids) > ackIDsMax:
		p.problem("the body has %d ids: the limit is %d; use all with a filter", len(ids), ackIDsMax)
	case all:
		q = p.openAlertQuery()
	default:
		q.IDs = slices.Compact(slices.Sorted(slices.Values(ids)))
	}
	return q
}

func (s *Server) acknowledgeAlerts(ctx context.Context, p *params, req *v1.AcknowledgeRequest) (result v1.AcknowledgeResult, err error) {
	q := p.selectedAlerts(req.IDs, req.All)
	if err := p.err(); err != nil {
		return result, err
	}
	user := userOf(ctx)
	if req.Undo {
		user = ""
	}
	result.Alerts, result.Unknown, err = s.backend.Alerts.Acknowledge(ctx, q, user)
	infoOf(ctx).entry.Detail(map[string]string{
		"alerts": strconv.Itoa(result.Alerts), "undo": strconv.FormatBool(req.Undo),
		"selection": fmt.Sprintf("%.500s", cmp.Or(strings.Join(q.IDs, ","), p.query.Encode(), "all")),
	})
	return result, err
}
