package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestExampleSettingsPageForRealFailures applies examples/settings as they are. While it waits for the two minutes of their rule, a node
// is restarted in an orderly way, and backups stop.
func TestExampleSettingsPageForRealFailures(t *testing.T) {
	testcluster.Simulate(t, testExampleSettingsPageForRealFailures)
}

func testExampleSettingsPageForRealFailures(t *testing.T) {
	pages, platform := newRequestLog(t), newRequestLog(t)
	nodes := testcluster.Start(t).Nodes()
	o := operatorAt{t, nodes[0], []string{"ON_CALL_URL=" + pages.URL}}
	// If the first attempt is interrupted, its group members remain, and the retry reports that the policy restricts them.
	o.run(0, "", "apply --confirm -f ../examples/settings")
	o.run(0, "", "group add freezers thawed dead failed-probe")
	o.run(0, "", "notify set webhook platform --kind cluster --interval 1s --to "+platform.URL)
	cl := clientOf(t, nodes[0])
	report := func(age time.Duration, temperature, devices string) {
		t.Helper()
		var lines []byte
		for id := range strings.FieldsSeq(devices) {
			lines = fmt.Appendf(lines, `{"device_id":%q,"timestamp":%d,"sensors":{"temperature":%s,"door":false}}`+"\n",
				id, time.Now().Add(-age).Unix(), temperature)
		}
		testenv.Eventually(t, "the readings are accepted", func() error {
			_, err := cl.Publish(t.Context(), lines, "")
			return err
		})
	}
	await := func(what string, ok func() bool) {
		t.Helper()
		testenv.Eventually(t, what, func() bool {
			report(0, "-20", "freezer-1 freezer-2")
			report(0, "19", "thawed")
			report(0, "null", "failed-probe")
			return ok()
		}, 6*time.Minute)
	}
	report(15*time.Minute, "5", "thawed")
	report(time.Minute, "-20", "freezer-1 freezer-2 dead failed-probe")

	// Both alarms begin after the stop, so the notification of the stop would precede theirs.
	o.run(0, "", "rule set shut-down level>90 --on-open-command stop")
	if err := nodes[2].Terminate(); err != nil {
		t.Fatal(err)
	}
	o.run(0, "", "backup create --unencrypted --max-age 5s "+t.TempDir())
	post(t, nodes[0], fmt.Sprintf(`{"device_id":"tank","timestamp":%d,"sensors":{"level":95}}`, time.Now().Add(-time.Hour).Unix()))
	await("the stopped backups and the skipped action are reported", func() bool {
		return platform.has("backup_overdue") && platform.has("rule_action_failed", "tank")
	})
	if err := nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
	await("each failed freezer pages", func() bool {
		return pages.has("thawed: freezer-warm, temperature is") &&
			pages.has("dead: freezer-warm, no data", "is silent") &&
			pages.has("failed-probe: freezer-warm, no data", "reports null")
	})
	if pages.has("freezer-1") || pages.has("freezer-2") || platform.has("node_down") {
		t.Error("a healthy freezer or the orderly restart has paged")
	}
	if err := nodes[2].Kill(); err != nil {
		t.Fatal(err)
	}
	await("a crash after the restart pages", func() bool { return platform.has("node_down") })
}
