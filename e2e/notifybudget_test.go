package e2e

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// severities lists the alerts that a webhook has received, either at once or in summaries. Delivery is at least once, so
// repeats are left out.
func (l *requestLog) severities(t *testing.T, summary bool) (list []float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, body := range l.bodies {
		var message struct {
			Summary bool `json:"daily_summary"`
			Alerts  []struct {
				Device   string `json:"device_id"`
				Severity float64
			}
		}
		if err := json.Unmarshal([]byte(body), &message); err != nil {
			t.Fatal(err)
		}
		for _, a := range message.Alerts {
			if message.Summary == summary && a.Device != "" && !slices.Contains(list, a.Severity) {
				list = append(list, a.Severity)
			}
		}
	}
	return list
}

func TestDailyBudgetSurvivesAFailover(t *testing.T) {
	testcluster.Simulate(t, testDailyBudgetSurvivesAFailover)
}

func testDailyBudgetSurvivesAFailover(t *testing.T) {
	n := &notifying{T: t, hook: newRequestLog(t)}
	n.cluster = testcluster.Start(t, func(o *devcluster.Options) { o.Shards = 2 })
	nodes := n.cluster.Nodes()
	n.via = nodes[0]
	summaryIn := func(wait time.Duration) {
		at := time.Now().UTC().Add(wait).Format("15:04")
		n.run("notify set webhook ops --interval 0s --anomaly-budget 4 --summary-at", at, "--to", n.hook.URL)
	}
	raise := func(severities ...float64) {
		var findings []v1.Finding
		for _, severity := range severities {
			findings = append(findings, findingOf("pump", int(severity), severity))
		}
		postFindings(t, clientOf(t, n.via), findings...)
	}
	expect := func(held int, sent ...float64) *v1.ReceiverStatus {
		t.Helper()
		testenv.Eventually(t, "the admitted anomalies arrive", func() bool { return len(n.hook.severities(t, false)) >= len(sent) })
		if got := n.hook.severities(t, false); !slices.Equal(got, sent) {
			t.Fatalf("severities sent at once: %v, want %v", got, sent)
		}
		return n.awaitStatus("ops", func(s *v1.ReceiverStatus) bool { return s.Held == held && s.Waiting == 0 })
	}
	summaryIn(12 * time.Hour)
	post(t, n.via, reading("pump", 0, 20))
	raise(51, 52, 53, 54, 55)
	expect(3, 55, 54)
	raise(56) // a further round, which follows the saving of the used budget
	sender := expect(4, 55, 54).Node

	i := slices.IndexFunc(nodes, func(x *devcluster.Node) bool { return x.ID == sender })
	n.via = nodes[(i+1)%len(nodes)]
	if err := nodes[i].Kill(); err != nil {
		t.Fatal(err)
	}
	raise(80, 81, 82)
	expect(5, 55, 54, 82, 81)

	time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
	summaryIn(0)
	want := []float64{80, 56, 53, 52, 51}
	testenv.Eventually(t, "the summary arrives", func() bool { return len(n.hook.severities(t, true)) > 0 })
	if got := n.hook.severities(t, true); !slices.Equal(got, want) {
		t.Errorf("severities in the summary: %v, want %v", got, want)
	}
	expect(0, 55, 54, 82, 81)
}
