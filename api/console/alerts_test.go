package console

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"testing"

	"github.com/sluice-iot/sluice/api"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/bench/apitest"
	alerthistory "github.com/sluice-iot/sluice/internal/alerting/history"
	"github.com/sluice-iot/sluice/internal/storage/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// memoryAlerts serves the alerts of a test cluster, and counts acknowledgements without storing them.
type memoryAlerts struct {
	cluster *apitest.Cluster
	warning string
}

func (m *memoryAlerts) List(ctx context.Context, q alertquery.Query) (alerthistory.Result, error) {
	all, err := m.cluster.Anomalies(ctx, api.AnomalyQuery{To: math.MaxInt64, Limit: math.MaxInt32})
	page := alertquery.NewPage(q)
	for i := range all {
		page.Offer(&all[i], func(_, _ string) string { return "" })
	}
	return alerthistory.Result{Alerts: page.Alerts(), Warning: m.warning}, err
}

func (m *memoryAlerts) Summary(ctx context.Context, q alertquery.Query) (v1.AlertSummary, error) {
	q.Limit = 1000
	result, err := m.List(ctx, q)
	return v1.AlertSummary{Open: len(result.Alerts), Devices: len(result.Alerts)}, err
}

func (m *memoryAlerts) Acknowledge(ctx context.Context, q alertquery.Query, _ string) (int, []string, error) {
	summary, err := m.Summary(ctx, q)
	return summary.Open, nil, err
}

// siteWithAlerts has 120 open alerts. The oldest is the only critical one.
func siteWithAlerts(t *testing.T) *site {
	s := newSite(t, auth.Operator)
	for i := range 120 {
		a := telemetry.Anomaly{
			ID: fmt.Sprint("0-1-", i), Device: fmt.Sprint("d", i), Opened: int64(i+1) * 1e6, Severity: 60, Kind: telemetry.AlertRule, Rule: "warm",
			Attributes: telemetry.NewAlertAttributes([]telemetry.Attribute{{Key: "site", Value: []string{"A, B=C", "Oslo"}[i%2]}}),
		}
		if i == 0 {
			a.Severity, a.Rule = 95, "fire"
		}
		s.cluster.AddAnomaly(v1.EventOpened, a)
	}
	return s
}

func TestAlertsAreFilteredByTheURL(t *testing.T) {
	s := siteWithAlerts(t)
	s.alerts.warning = "the database is unavailable"
	b := s.browser(auth.None)
	for path, want := range map[string][]string{
		"/":                   {"120 alerts firing", "d0: rule fire"},
		"/alerts":             {"120 open alerts", "rule fire", "Next page"},
		"/alerts?order=time":  {"!rule fire"},
		"/alerts?severity=93": {"1 open alert ", `<option value="93" selected>`},
		"/alerts?rule=warm&attribute=site%3DA,+B%3DC": {"59 open alerts"},
		"/alerts?kind=model":                          {"No matching alerts"},
		"/alerts?to=1970-01-01T00:00:03":              {"2 open alerts"},
		"/alerts?state=closed":                        {"The database is unavailable", "!Acknowledge all"},
		"/alerts?device=d7":                           {"1 open alert ", `action="/alerts?device=d7`},
		"/alerts?source=forest":                       {"No matching alerts"},
	} {
		b.get(path).has(http.StatusOK, want...)
	}
	for _, query := range []string{"state=x", "attribute=x", "severity=x", "kind=x", "period=x", "from=x"} {
		b.get("/alerts?rule=kept&"+query).has(http.StatusBadRequest, `value="kept"`, "!Acknowledge all")
		b.post("/alerts?"+query, url.Values{"do": {"all"}}).has(http.StatusBadRequest)
	}
}

func TestBulkAcknowledgementCoversOnlyTheSelection(t *testing.T) {
	b := siteWithAlerts(t).browser(auth.None)
	b.post("/alerts?attribute=site%3DOslo", url.Values{"do": {"all"}, "id": {"0-1-1"}}).has(http.StatusOK, "Acknowledged 60 alerts.")
	b.post("/alerts", url.Values{"do": {"selected"}, "id": {"0-1-1", "0-1-2"}}).has(http.StatusOK, "Acknowledged 2 alerts.")
	b.post("/alerts", url.Values{"do": {"selected"}}).has(http.StatusBadRequest, "select at least one")
}
