package console

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestDevicePagesSayWhatTheClusterCannotDo(t *testing.T) {
	// The cluster is in an upgrade, and the shard of one device has no leader.
	s := newSite(t, rbac.Viewer).with(Routes{
		"GET /api/v1/devices": func(w http.ResponseWriter, r *http.Request, own http.Handler) {
			if r.URL.Query().Get("search") != "" {
				httpapi.WriteProblem(w, httpapi.Problemf(http.StatusConflict, "conflict"))
			} else {
				own.ServeHTTP(w, r)
			}
		},
		"GET /api/v1/devices/away": func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			httpapi.WriteProblem(w, httpapi.UnavailableProblem(errors.New("shard 3 has no leader"), 0))
		},
	})
	for _, id := range []string{"pump-1", "valve-1"} {
		s.cluster.Insert(id, store.Point{Time: 1e6, Received: 1e6, Sensor: "t", Value: 1})
	}
	b := s.browser(rbac.None)
	b.get("/devices?q=ump").has(http.StatusOK, "matches only ids", "/devices/pump-1", "!valve-1")
	b.get("/devices?q="+url.QueryEscape(`" or id like "`)).has(http.StatusOK, "No matching devices")
	b.get("/devices/away").has(http.StatusOK, "Shard 3 has no leader", "Recent messages", "!Device not found")
	b.get("/devices?show=broken").has(http.StatusBadRequest, "choose one")
}

func TestManySensorsAndDevicesMakeNoLargePage(t *testing.T) {
	s := newSite(t, rbac.Viewer)
	for i := range 300 {
		s.cluster.Insert("plant", store.Point{Time: 1e6, Received: 1e6, Sensor: fmt.Sprintf("s%03d", i)})
		s.cluster.Insert(fmt.Sprintf("a-plant-%03d", i), store.Point{Time: 1e6, Received: 1e6, Sensor: "t"})
	}
	b := s.browser(rbac.None)
	b.get("/devices/plant").has(http.StatusOK, "s099", "!s100", "Show all 300 sensors")
	b.get("/devices/plant?sensors=all").has(http.StatusOK, "s299")
	b.get("/devices?q=plant").has(http.StatusOK, "a-plant-049", "!a-plant-050")
}

func TestInboxShowsEveryKindOfAnomaly(t *testing.T) {
	s := newSite(t, rbac.Viewer)
	s.cluster.Insert("pump-1", store.Point{Time: 1e6, Received: 1e6, Sensor: "t", Value: 1})
	b := s.browser(rbac.Operator)
	b.send(http.MethodPut, "/api/v1/devices/pump-1/attributes", `{"model":"m1"}`, "Authorization", "Bearer "+s.secrets[rbac.Operator], "Content-Type", "application/json")
	b.get("/alerts?state=all").has(http.StatusOK, "No matching alerts")
	for i, c := range []struct {
		telemetry.Anomaly
		want []string
	}{
		{telemetry.Anomaly{Device: "pump-1", Cause: "missing data", Value: 75, Expected: 10}, []string{"Silent for", "75 s", "The plot shows t of"}},
		{telemetry.Anomaly{Device: "pump-1", Cause: "health: low", Sensor: "battery", Value: 12}, []string{"<dd>12</dd>", "!Expected"}},
		{telemetry.Anomaly{Device: "pump-1", Cause: "spike", Sensor: "t", Value: 1e9 + 9, Expected: 1e9, Low: 1e9 - 1, High: 1e9 + 1}, []string{"999999999.00 to 1000000001.00"}},
		{telemetry.Anomaly{Device: "model:m1", Cause: "drift", Sensor: "t", Shares: "12 of 40 devices"}, []string{"many devices of model m1", "12 of 40", "data-plot", "!maintenance"}},
		{telemetry.Anomaly{Device: "plant", Kind: telemetry.AlertGateway, Cause: "site_offline"}, []string{"gateway offline", "/gateways/plant"}},
		{ruleAlert("t is 9 (> 8)"), []string{`class="threshold"`, "&#34;value&#34;:8", `!class="band"`}},
		{ruleAlert("t - u is 9 (> 8)"), []string{`!class="threshold"`}},
		{telemetry.Anomaly{Device: "deleted", Cause: "spike", Sensor: "t"}, []string{"no readings to plot", "Mark as normal"}},
	} {
		c.ID, c.Opened, c.Severity = fmt.Sprint("0-1-", i), 2e6, 60
		s.cluster.AddAlert(v1.EventOpened, c.Anomaly)
		b.get("/alerts/"+c.ID).has(http.StatusOK, c.want...)
	}
	if to := b.get("/anomalies/0-1-0").has(http.StatusOK).Request.URL.Path; to != "/alerts/0-1-0" {
		t.Errorf("the link of a sent notification leads to %q, want /alerts/0-1-0", to)
	}
	b.post("/alerts/0-9-9/ack", nil).has(http.StatusNotFound, "0-9-9")
	b.post("/alerts/0-9-9/normal", nil).has(http.StatusNotFound, "0-9-9")
	b.post("/alerts/0-1-2/ack", nil).has(http.StatusOK)
	b.post("/alerts/0-1-2/normal", nil).has(http.StatusOK)
	b.get("/alerts/0-1-2").has(http.StatusOK, "marked normal")
	b.post("/devices/pump-1/maintenance", url.Values{"for": {"soon"}}).has(http.StatusBadRequest, "4h or 7d")
	s.browser(rbac.Viewer).post("/alerts/0-1-0/normal", nil).has(http.StatusForbidden)
}

func ruleAlert(detail string) telemetry.Anomaly {
	return telemetry.Anomaly{Device: "pump-1", Sensor: "t", Kind: telemetry.AlertRule, Rule: "hot", Compared: true, Value: 9, Expected: 8, Detail: detail}
}
