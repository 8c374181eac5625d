package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

func TestAlertsEndWithoutARecovery(t *testing.T) {
	testcluster.Simulate(t, testAlertsEndWithoutARecovery)
}

func testAlertsEndWithoutARecovery(t *testing.T) {
	c := testcluster.Start(t)
	n := c.Nodes()[0]
	wants(t, "a new cluster", succeeds(t, n, "anomalies", "end-after"), "steady for 7d")
	wants(t, "never", succeeds(t, n, "anomalies", "end-after", "never"), "never ends")
	wants(t, "30 days", succeeds(t, c.Nodes()[1], "anomalies", "end-after", "30d"), "steady for 30d")
	fails(t, n, "3d to 365d", "anomalies", "end-after", "1h")

	succeeds(t, n, "anomalies", "range", "brine", "--min=0", "--max=100")
	stdoutOf(t, n, "rule", "set", "briny", "brine > 50")
	for _, id := range []string{"vat-1", "vat-2"} {
		post(t, n, fmt.Sprintf(`{"device_id":%q,"sensors":{"brine":999}}`+"\n", id))
	}
	open := func(kind string) []string {
		return strings.Fields(strings.ReplaceAll(succeeds(t, n, "alert", "list", "--open", "--sensor", "brine", "--kind", kind, "--json"), " ", ""))
	}
	wants(t, "a filter", succeeds(t, n, "alert", "normal", "--all", "--sensor", "brine"), "marked as normal: 2")
	if anomalies, ruled := open("detector"), open("rule"); len(anomalies) != 0 || len(ruled) != 2 {
		t.Fatalf("the anomalies %q and the alerts %q are open, want only those of the rule", anomalies, ruled)
	}
	var first v1.Alert
	if err := json.Unmarshal([]byte(open("rule")[0]), &first); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "alert", "normal", first.ID)
	wants(t, "the alert", succeeds(t, n, "alert", "show", first.ID), "new_normal")
	wants(t, "the rule", stdoutOf(t, n, "rule", "list", "--json"), "muted_devices", first.ID)
	wants(t, "undo", succeeds(t, c.Nodes()[2], "alert", "normal", "--undo", first.ID), "no longer marked as normal: 1")
	if ruled := open("rule"); len(ruled) != 2 {
		t.Errorf("after the undo, %q are open; want an alert for each device", ruled)
	}
	fails(t, n, "needs alert ids", "alert", "normal", "--all", "--undo")
	stdoutOf(t, n, "rule", "delete", "briny")
}
