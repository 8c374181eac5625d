package e2e

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// Faults and load during a migration are actions of the model-based test.
func TestMoveToADatabaseSwitchesOnlyToAnEqualCopy(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	altered, target := server.Database(t), server.Database(t)
	c := testcluster.Start(t, quickRetention, func(o *devcluster.Options) { o.Nodes = 1 })
	n := c.Nodes()[0]
	restart := func(setting string) {
		t.Helper()
		n.Cmd = append(n.Cmd, "--set", setting)
		for _, step := range []func() error{n.Terminate, n.Start, func() error { return n.WaitReady(t.Context()) }} {
			if err := step(); err != nil {
				t.Fatal(err)
			}
		}
	}
	r := &expiring{t, n}
	r.publish()
	want := r.expire(r.hours())

	fails(t, n, "pass the URL", "database", "move")
	_, stderr, _ := try(t, "database", "move", "postgres://nobody:sesame@"+server.Addr()+"/absent", "--api", n.URL())
	if !strings.Contains(stderr, "connect to the database") || strings.Contains(stderr, "sesame") {
		t.Errorf("a wrong URL: %s", stderr)
	}

	restart("store.retention=90d")
	fails(t, n, "readings whose own time is older than store.retention", "database", "move", altered)
	fails(t, n, "cancel it first", "database", "move", target)
	server.Exec(t, altered, "update telemetry set value = 0.5 where device_id = 'r2' and value = 7")
	fails(t, n, "the files remain in use: the files had", "database", "move", "--confirm")
	alarmed(t, n, "the store migration has failed", true)
	wants(t, "cancellation", succeeds(t, n, "database", "move", "--cancel"), "cancelled")
	server.Exec(t, altered, "delete from flush_watermarks")
	fails(t, n, "already has readings", "database", "move", altered)
	r.wantHours(want, "after a failed migration")

	n.Cmd = n.Cmd[:len(n.Cmd)-2]
	restart("store.database=" + target) // starts the migration without a command
	// The 11 expired hours are divided at zeros, and pieces of up to eight readings keep each as a rollup.
	eventuallyPrints(t, n, "database move --status", "done", "verified    216 readings and 59 rollups")
	wants(t, "repetition", succeeds(t, n, "database", "move"), "done")
	fails(t, n, "cannot return to files", "database", "move", "--cancel")
	r.wantHours(want, "in the database")
	alarmed(t, n, "database", false)
	succeeds(t, n, "shards", "resize", "3") // needs idle shards to know that their rows are stored
	r.wantHours(want, "after a resize")
}
