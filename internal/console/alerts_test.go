package console

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

// siteWithAlerts has 120 open alerts. The oldest is the only critical one.
func siteWithAlerts(t *testing.T) *site {
	s := newSite(t, rbac.Operator)
	for i := range 120 {
		a := telemetry.Anomaly{
			ID: fmt.Sprint("0-1-", i), Device: fmt.Sprint("d", i), Opened: int64(i+1) * 1e6, Severity: 60, Kind: telemetry.AlertRule, Rule: "warm",
			Attributes: telemetry.NewAlertAttributes([]telemetry.Attribute{{Key: "site", Value: []string{"A, B=C", "Oslo"}[i%2]}}),
		}
		if i == 0 {
			a.Severity, a.Rule = 95, "fire"
		}
		s.cluster.AddAlert(v1.EventOpened, a)
	}
	return s
}

func TestAlertsAreFilteredByTheURL(t *testing.T) {
	s := siteWithAlerts(t)
	s.with(Routes{"GET /api/v1/alerts": func(w http.ResponseWriter, r *http.Request, own http.Handler) {
		if r.URL.Query().Get("open") == "false" {
			answering(v1.AlertList{Warnings: []string{"the database is unavailable"}})(w, r, own)
		} else {
			own.ServeHTTP(w, r)
		}
	}})
	b := s.browser(rbac.None)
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
	b := siteWithAlerts(t).browser(rbac.None)
	b.post("/alerts?attribute=site%3DOslo", url.Values{"do": {"all"}, "id": {"0-1-1"}}).has(http.StatusOK, "Acknowledged 60 alerts.")
	b.post("/alerts", url.Values{"do": {"selected"}, "id": {"0-1-1", "0-1-2"}}).has(http.StatusOK, "Acknowledged 2 alerts.")
	b.post("/alerts", url.Values{"do": {"selected"}}).has(http.StatusBadRequest, "select at least one")
}
