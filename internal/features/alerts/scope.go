package alerts

import (
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/alerts/history"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store/alertquery"
)

// scopedAlerts adds the groups of the caller to every query.
type scopedAlerts struct{ all *history.Service }

func (a scopedAlerts) List(ctx context.Context, q alertquery.Query) (history.Result, error) {
	q.Scope = httpapi.GroupNames(ctx)
	return a.all.List(ctx, q)
}

func (a scopedAlerts) Summary(ctx context.Context, q alertquery.Query) (v1.AlertSummary, error) {
	q.Scope = httpapi.GroupNames(ctx)
	return a.all.Summary(ctx, q)
}

func (a scopedAlerts) Acknowledge(ctx context.Context, q alertquery.Query, user string) (int, []string, error) {
	q.Scope = httpapi.GroupNames(ctx)
	return a.all.Acknowledge(ctx, q, user)
}

func (s *routes) admit() {
	s.Admit(httpapi.Reading(httpapi.ByHandler), "GET", rulesPath, rulesPath+"/{name}", rulesPath+"/{name}/unevaluated")
	s.Admit(httpapi.Managing(httpapi.ByHandler), "POST", rulesPath+"/test")
	s.Admit(httpapi.Managing(s.byOwnRule), "PUT DELETE", rulesPath+"/{name}")

	alerts := httpapi.Access{Action: rbac.PermitAlerts, Confine: httpapi.ByHandler}
	s.Admit(alerts, "GET", "/api/v1/alerts", "/api/v1/alerts/summary", "/api/v1/alerts/{id}", "/api/v1/silences")
	s.Admit(alerts, "POST", "/api/v1/alerts/ack", "/api/v1/alerts/normal")
	s.Admit(httpapi.Access{Action: rbac.PermitAlerts, Confine: httpapi.ByPath}, "PUT DELETE", httpapi.DevicePath+"/maintenance")
	s.Admit(httpapi.Access{Action: rbac.PermitAlerts}, "GET", "/api/v1/anomalies/stream")
	s.Admit(httpapi.Access{Action: rbac.PermitIngest}, "POST", "/api/v1/anomalies")

	silences := httpapi.Access{Action: rbac.PermitAlerts, Confine: httpapi.ByHandler, Managed: true}
	s.Admit(silences, "POST", "/api/v1/silences")
	s.Admit(silences, "DELETE", "/api/v1/silences/{id}")
}
