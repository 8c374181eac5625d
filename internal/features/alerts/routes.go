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
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/alerts/convert"
	"github.com/sluice-iot/sluice/internal/features/alerts/history"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// RouteDeps are the other parts that the routes use.
type RouteDeps struct {
	History       *history.Service
	Events        *Hub
	Notifications Notifications
	Settings      httpapi.Reviewer // knows the owners of rules
}

type routes struct {
	*httpapi.Server
	service *Service
	RouteDeps
	alerts     scopedAlerts
	streams    prometheus.Gauge
	streamsCut prometheus.Counter
}

// AddRoutes adds the routes of alerts, rules, detectors and notifications to a server.
func AddRoutes(server *httpapi.Server, service *Service, deps RouteDeps, reg prometheus.Registerer) {
	s := &routes{Server: server, service: service}
	s.RouteDeps = deps
	s.alerts = scopedAlerts{deps.History}
	s.streams = promauto.With(reg).NewGauge(prometheus.GaugeOpts{Name: "sluice_api_streams", Help: "Open event streams."})
	s.streamsCut = promauto.With(reg).NewCounter(prometheus.CounterOpts{Name: "sluice_api_streams_cut_total", Help: "Event streams closed because the client was too slow."})
	s.watchRoutes()
	s.findingRoutes()
	s.notificationRoutes()
	s.alertRoutes()
	s.alertRuleRoutes()
	s.streamRoutes()

	s.admit()
	httpapi.AuditFields(server, ruleDetails)
	s.Redact(httpapi.Redaction{Role: rbac.Operator}, "/api/v1/rules", "/api/v1/rules/{name}")
	s.Redact(httpapi.Redaction{Role: rbac.Admin}, "/api/v1/receivers")
	s.SetPauseRule("POST /api/v1/receivers/{name}/test", httpapi.WaitsOnly)
}

const (
	ackIDsMax       = 10_000
	ackBodyBytesMax = 2 << 20
)

func (s *routes) alertRoutes() {
	const path = "/api/v1/alerts"
	order := httpapi.QueryParam("order", "time (default) for newest first, or severity for most severe first, which needs open=true", httpapi.StringSchema())
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "alerts", Method: http.MethodGet, Path: path, Summary: "List open and closed alerts",
		Parameters: slices.Concat(alertParams(), []*huma.Param{order}, httpapi.PageParams(v1.ReadingsLimitMax)), DefaultStatus: http.StatusOK,
	}, s.listAlerts)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "alert-summary", Method: http.MethodGet, Path: path + "/summary", Summary: "Count the open alerts",
		Parameters: alertParams(), DefaultStatus: http.StatusOK,
	}, s.summarizeAlerts)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "alert", Method: http.MethodGet, Path: path + "/{id}", Summary: "Get an alert",
		Parameters: []*huma.Param{httpapi.PathParam("id", "alert id")}, DefaultStatus: http.StatusOK,
	}, s.getAlert)
	httpapi.ReceiveAt(s.Server, rbac.Operator, huma.Operation{
		OperationID: "acknowledge-alerts", Method: http.MethodPost, Path: path + "/ack",
		Summary:    "Acknowledge alerts: record the user and stop further notifications until they close",
		Parameters: alertParams(), MaxBodyBytes: ackBodyBytesMax,
	}, s.acknowledgeAlerts)
	httpapi.ReceiveAt(s.Server, rbac.Operator, huma.Operation{
		OperationID: "mark-alerts-normal", Method: http.MethodPost, Path: path + "/normal",
		Summary:    "Mark alerts as normal: close them as not recovered, and accept their state or mute their rule",
		Parameters: alertParams(), MaxBodyBytes: ackBodyBytesMax,
	}, s.markAlertsNormal)
}

// alertPage returns q.Limit alerts.
func (s *routes) alertPage(ctx context.Context, p *httpapi.Params, q alertquery.Query) (list v1.AlertList, err error) {
	limit := q.Limit
	q.Limit++
	ask := func(ctx context.Context, q alertquery.Query) ([]telemetry.Anomaly, error) {
		result, err := s.alerts.List(ctx, q)
		if result.Warning != "" {
			list.Warnings = []string{result.Warning}
		}
		return result.Alerts, err
	}
	found, next, err := httpapi.ListPage(ctx, s.Server, p, limit, q, ask, func(a *telemetry.Anomaly) string { return alertCursor(&q, a) })
	list.Alerts, list.Next = make([]v1.Alert, len(found)), next
	for i := range found {
		list.Alerts[i] = convert.AlertOf(&found[i])
	}
	return list, err
}

func (s *routes) listAlerts(ctx context.Context, p *httpapi.Params) (v1.AlertList, error) {
	q := parseAlertQuery(p)
	switch order := p.Query.Get("order"); {
	case order == "" || order == "time":
	case order != "severity":
		p.Problemf("order is %.40q: must be time or severity", order)
	case q.NeedsStore():
		p.Problemf("order=severity needs open=true: filter closed alerts with severity instead")
	default:
		q.BySeverity = true
	}
	parseAlertPaging(p, &q)
	return s.alertPage(ctx, p, q)
}

func (s *routes) getAlert(ctx context.Context, p *httpapi.Params) (v1.Alert, error) {
	q := alertquery.All(1)
	q.IDs = []string{parseStorable(p, "id", p.Path("id"))}
	switch list, err := s.alertPage(ctx, p, q); {
	case err != nil:
		return v1.Alert{}, err
	case len(list.Alerts) > 0:
		return list.Alerts[0], nil
	case len(list.Warnings) > 0:
		return v1.Alert{}, &apitype.UnavailableError{Reason: list.Warnings[0]}
	}
	return v1.Alert{}, httpapi.Problemf(http.StatusNotFound, "alert %.140q does not exist or has expired: see GET /api/v1/alerts", q.IDs[0])
}

func (s *routes) summarizeAlerts(ctx context.Context, p *httpapi.Params) (v1.AlertSummary, error) {
	q := parseOpenAlertQuery(p)
	if err := p.Err(); err != nil {
		return v1.AlertSummary{}, err
	}
	release, err := s.AcquireRead(ctx)
	if err != nil {
		return v1.AlertSummary{}, err
	}
	defer release()
	return s.alerts.Summary(ctx, q)
}

// parseSelectedAlerts returns the query for the IDs of a body, or with all for the open alerts that match the parameters.
func parseSelectedAlerts(p *httpapi.Params, ids []string, all bool) alertquery.Query {
	q := alertquery.All(0)
	switch {
	case all == (len(ids) > 0):
		p.Problemf("the body needs either ids or all")
	case len(ids) > ackIDsMax:
		p.Problemf("the body has %d ids: the limit is %d; use all with a filter", len(ids), ackIDsMax)
	case all:
		q = parseOpenAlertQuery(p)
	default:
		q.IDs = slices.Compact(slices.Sorted(slices.Values(ids)))
	}
	return q
}

func (s *routes) acknowledgeAlerts(ctx context.Context, p *httpapi.Params, req *v1.AcknowledgeRequest) (result v1.AcknowledgeResult, err error) {
	q := parseSelectedAlerts(p, req.IDs, req.All)
	if err := p.Err(); err != nil {
		return result, err
	}
	user := httpapi.UserOf(ctx)
	if req.Undo {
		user = ""
	}
	result.Alerts, result.Unknown, err = s.alerts.Acknowledge(ctx, q, user)
	httpapi.AuditDetails(ctx, map[string]string{
		"alerts": strconv.Itoa(result.Alerts), "undo": strconv.FormatBool(req.Undo),
		"selection": fmt.Sprintf("%.500s", cmp.Or(strings.Join(q.IDs, ","), p.Query.Encode(), "all")),
	})
	return result, err
}
