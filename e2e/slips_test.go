package e2e

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/s3test"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestRegroupingKeepsHistoryUntilAnOperatorProceeds(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	for name, database := range answerStores() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := database(t)
			c := testcluster.Start(t, quickRetention, func(o *devcluster.Options) { o.Database = url })
			checkRegrouping(t, c.Nodes()[0], func() {})
		})
	}
	t.Run("tier", func(t *testing.T) {
		t.Parallel()
		c := startTiered(t, s3test.Start(t), false, func(o *devcluster.Options) {
			o.Environ = append(o.Environ, "SLUICE_STORE_RETENTION_DELAY=1s")
		})
		checkRegrouping(t, c.Nodes()[0], func() { c.awaitTiered(t, 2*36*len(expiringDevices)) })
	})
}

// checkRegrouping calls awaitStored after it has published the readings.
func checkRegrouping(t *testing.T, n *devcluster.Node, awaitStored func()) {
	t.Helper()
	r := &expiring{t, n}
	succeeds(t, n, "group", "add", "north", "r0", "r1", "r2")
	succeeds(t, n, "retention", "set", "--group", "north", "--keep", "forever")
	r.publish()
	awaitStored()
	succeeds(t, n, "retention", "set", "--sensor", "v", "--keep", "30d", "--confirm")
	r.awaitReadings("r3", "v", 0)
	succeeds(t, n, "group", "remove", "north", "r0")
	wants(t, "replaced attributes", shadowHTTP(t, n, "PUT", "/api/v1/devices/r1/attributes", `{"site":"oslo"}`), "200")
	succeeds(t, n, "device", "delete", "r2", "--confirm")
	eventuallyPrints(t, n, "retention list", "devices: 3, with 108 readings", "sluice retention resume --confirm")

	succeeds(t, n, "retention", "set", "--sensor", "t", "--keep", "30d", "--confirm")
	r.awaitReadings("r3", "t", 0) // a pass has followed the changes
	for _, id := range []string{"r0", "r1", "r2"} {
		r.awaitReadings(id, "v", 36)
	}
	succeeds(t, n, "group", "add", "north", "r0")
	succeeds(t, n, "retention", "resume", "--confirm")
	r.awaitReadings("r1", "v", 0)
	r.awaitReadings("r2", "v", 0)
	r.awaitReadings("r0", "v", 36)
}

func TestRestoreKeepsHistoryThatALostRuleWouldExpire(t *testing.T) {
	testcluster.Simulate(t, testRestoreKeepsHistoryThatALostRuleWouldExpire)
}

func testRestoreKeepsHistoryThatALostRuleWouldExpire(t *testing.T) {
	single := func(o *devcluster.Options) {
		quickRetention(o)
		o.Nodes = 1
	}
	c, backups := testcluster.Start(t, single), newRepository(t)
	n := c.Nodes()[0]
	succeeds(t, n, "retention", "set", "--sensor", "v", "--keep", "30d", "--confirm")
	backups.run(t, n, "create")
	killAll(t, c)
	n = standby(t, single).Nodes()[0]
	backups.run(t, n, "restore")
	r := &expiring{t, n}
	r.publish()
	eventuallyPrints(t, n, "retention list", "the paused retention rules would expire", "sluice retention resume --confirm")
	r.awaitReadings("r0", "v", 36)
}
