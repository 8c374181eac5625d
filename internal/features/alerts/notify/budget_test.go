package notify

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/telemetry"
)

// detect opens n anomalies whose severities rise by one.
func (c *testCluster) detect(prefix string, n int, severity float64) (list []*telemetry.Anomaly) {
	for i := range n {
		id := fmt.Sprint(prefix, "-", i)
		a := &telemetry.Anomaly{
			ID: id, Device: id, Kind: telemetry.AlertDetector, Cause: "spike", Opened: time.Now().UnixMicro(), Severity: severity + float64(i),
		}
		c.shards[telemetry.ShardOf(id, 3)].Put(a)
		list = append(list, a)
	}
	return list
}

// The clock of a test begins at midnight.
const withBudget = `,"anomaly_budget":4,"summary_at":"00:10"`

func TestBudgetSendsTheMostSevereAtOnceAndTheRestAsOneSummary(t *testing.T) {
	inCluster(t, func(c *testCluster, s *Service) {
		warnings := c.detect("warning", 20, 50)
		if p := c.expect(2, time.Minute)[0]; !p.has("warning-19") || !p.has("warning-18") || p.DailySummary {
			c.Fatalf("the first notification lacks the most severe warnings: %s", p.Text)
		}
		if status := s.statuses()["r0"]; status.Held != 18 || status.Waiting != 0 {
			c.Fatalf("status is %+v, want 18 held and none waiting", status)
		}
		write(c, &c.leader, "n1")
		c.expect(0, time.Minute)
		c.detect("critical", 3, 80)
		c.expect(2, time.Minute)
		c.raise("rule", 30, "too-warm", "Oslo", 30)
		c.expect(30, time.Minute)
		c.resolve(warnings[15:])
		c.expect(2, time.Minute)

		list := c.expect(19, 6*time.Minute)
		if p := list[0]; len(list) != 1 || !p.DailySummary || p.Alerts[0].ID != "critical-0" || p.Alerts[18].ID != "warning-0" {
			c.Fatalf("want one ranked summary, got %d requests that begin with %s", len(list), p.body)
		}
		c.resolve(warnings[:15])
		c.expect(0, time.Minute)
		c.detect("next", 3, 50)
		c.expect(2, time.Minute)
	}, webhookType+withBudget)
}

func TestSummaryCoversAllGroupsAndOutlastsAnOutageAndAFailover(t *testing.T) {
	inCluster(t, func(c *testCluster, _ *Service) {
		c.detect("pump", 20, 50)
		c.after(time.Minute)
		write(c, &c.respond, always(503))
		c.after(10 * time.Minute)
		write(c, &c.leader, "n1")
		c.after(time.Minute)
		write(c, &c.respond, always(200))
		if list := c.after(3 * time.Minute); len(list) != 1 || !strings.Contains(list[0].body, "[DAILY SUMMARY] [FIRING:18] pump-17") {
			c.Fatalf("got %d messages, want one summary of 18 anomalies", len(list))
		}
	}, `"type":"slack","group_by":["device"]`+withBudget)
}

func TestInvalidBudgetsAreRefused(t *testing.T) {
	for _, settings := range []alertapi.ReceiverSettings{
		{AnomalyBudget: -1}, {SummaryAt: "07:00"}, {AnomalyBudget: 5, SummaryAt: "25:00"}, {AnomalyBudget: 5, Type: alertapi.ReceiverAlertmanager},
	} {
		r := receiver{ReceiverRequest: alertapi.ReceiverRequest{ReceiverSettings: settings}}
		if kind, err := findType(settings.Type); err == nil {
			r.kind = *kind
		}
		if r.parseBudget() == nil {
			t.Errorf("%+v is accepted", settings)
		}
	}
}
