package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func singleNode(shards uint32, database string) func(*devcluster.Options) {
	return func(o *devcluster.Options) {
		o.Nodes, o.Shards, o.Database, o.FlushInterval = 1, shards, database, 100*time.Millisecond
	}
}

// asAdmin runs a command with the token of a node.
func asAdmin(t *testing.T, n *devcluster.Node, command string) string {
	t.Helper()
	return sluice(t, append(strings.Fields(command), adminOf(n)...)...)
}

// publishRound gives each of the devices d0, d1, ... one reading.
func publishRound(t *testing.T, n *devcluster.Node, devices, round int) {
	t.Helper()
	var body bytes.Buffer
	for i := range devices {
		fmt.Fprintf(&body, `{"device_id":"d%d","timestamp":%d,"sensors":{"t":%d}}`+"\n", i, time.Now().UnixMilli(), round)
	}
	if _, err := clientOf(t, n).Publish(t.Context(), body.Bytes(), ""); err != nil {
		t.Fatal(err)
	}
}

func TestRestoreAfterResizesOntoADatabaseThatIsBehind(t *testing.T) {
	t.Parallel()
	const devices = 6
	pg := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url, behind := pg.Database(t), pg.Database(t)
	c, r := testcluster.Start(t, singleNode(2, url)), newRepository(t)
	n := c.Nodes()[0]
	for i := range devices {
		asAdmin(t, n, fmt.Sprintf("device register d%d --token", i))
		asAdmin(t, n, fmt.Sprintf(`shadow update d%d --desired {"on":true}`, i))
	}
	r.run(t, n, "create")
	copyDatabase(t, url, behind)
	publishRound(t, n, devices, 1)
	asAdmin(t, n, "shards resize 1")
	asAdmin(t, n, "shards resize 3")
	publishRound(t, n, devices, 2)
	testenv.Eventually(t, "all is flushed", func() bool { return totalsOf(t, n).Pending == 0 })

	// With the database down, a split waits in its first phase, and the last rows are only in the log.
	if err := pg.Stop(); err != nil {
		t.Fatal(err)
	}
	publishRound(t, n, devices, 3)
	asAdmin(t, n, "shards resize 4 --detach")
	r.run(t, n, "create")
	r.run(t, nil, "verify")
	killAll(t, c)
	if err := pg.Restart(); err != nil {
		t.Fatal(err)
	}

	n = standby(t, singleNode(1, behind)).Nodes()[0]
	r.run(t, n, "restore")
	testenv.Eventually(t, "all is flushed", func() bool { return totalsOf(t, n).Pending == 0 })
	for i := range devices {
		wants(t, "credentials", asAdmin(t, n, fmt.Sprintf("device credentials d%d --json", i)), "token")
		wants(t, "shadow", asAdmin(t, n, fmt.Sprintf("shadow get d%d", i)), `"on"`)
	}
	testenv.Eventually(t, "the database has every row and device once", func() bool {
		out, _ := exec.CommandContext(t.Context(), "psql", "-XAt", behind, "-c", "select (select count(*) from telemetry), (select count(*) from devices)").Output()
		return strings.TrimSpace(string(out)) == fmt.Sprintf("%d|%d", 3*devices, devices)
	})
}

// diskSnapshot copies the data directory of a node, and returns a function that puts the copy back. Both restart the node.
func diskSnapshot(t *testing.T, n *devcluster.Node) (rollBack func()) {
	t.Helper()
	saved := filepath.Join(t.TempDir(), "data")
	replace := func(from, to string) {
		t.Helper()
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(to); err != nil {
			t.Fatal(err)
		}
		say(t, exec.CommandContext(t.Context(), "cp", "-a", from, to))
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if err := n.WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	replace(n.Data, saved)
	return func() { replace(saved, n.Data) }
}

func TestBackupAfterARollbackBeginsWithANewSnapshot(t *testing.T) {
	testcluster.Simulate(t, testBackupAfterARollbackBeginsWithANewSnapshot)
}

func testBackupAfterARollbackBeginsWithANewSnapshot(t *testing.T) {
	c, r := testcluster.Start(t, singleNode(1, "")), newRepository(t)
	n := c.Nodes()[0]
	r.run(t, n, "create")
	rollBack := diskSnapshot(t, n)
	asAdmin(t, n, "device register lost --token")
	r.run(t, n, "create")
	rollBack()
	for i := range 8 { // past the index of the backup, in the same term
		asAdmin(t, n, fmt.Sprintf("device register kept%d --token", i))
	}
	wants(t, "the backup", r.run(t, n, "create"), "1 of 1 shards were rolled back or recovered")
	wants(t, "the verification", r.run(t, nil, "verify"), "1 checked against their leader's digest")
	if out := r.run(t, n, "create"); strings.Contains(out, "rolled back") {
		t.Errorf("the next backup: %s", out)
	}
}
