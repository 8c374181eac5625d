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

func hasRows(t *testing.T, n *devcluster.Node, device string, want int) {
	t.Helper()
	if rows, err := readings(t.Context(), n, device); err != nil || len(rows) != want {
		t.Errorf("%s has %d readings, want %d: %v", device, len(rows), want, err)
	}
}

func TestCommandsPublishIntoASecureCluster(t *testing.T) {
	testcluster.Simulate(t, testCommandsPublishIntoASecureCluster)
}

func testCommandsPublishIntoASecureCluster(t *testing.T) {
	dir := t.TempDir()
	file, store := filepath.Join(dir, "in.ndjson"), filepath.Join(dir, "store")
	var lines bytes.Buffer
	for i := range 3000 {
		fmt.Fprintf(&lines, `{"device_id":"meter","timestamp":%d,"sensors":{"v":%d}}`+"\n", time.Now().Add(-time.Hour).UnixMilli()+int64(i), i)
	}
	lines.WriteString(strings.Repeat(`{"device_id":"timeless","sensors":{"v":1}}`+"\n", 3))
	if err := os.WriteFile(file, lines.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}

	tls := testcluster.Start(t, singleNode(1, ""), func(o *devcluster.Options) { o.Secure = true }).Nodes()[0]
	asAdmin(t, tls, "import --state none "+file)
	hasRows(t, tls, "meter", 3000)
	asAdmin(t, tls, "simulate --devices 3 --interval 100ms --duration 3s")
	viewer := filepath.Join(dir, "viewer")
	secret, _, _ := try(t, append([]string{"token", "create", "wall", "--role", "viewer"}, adminOf(tls)...)...)
	if err := os.WriteFile(viewer, []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, stderr, code := try(t, "import", file, "--state", "none", "--api", tls.URL(), "--api-ca", tls.CA, "--token-file", viewer); code != 1 || !strings.Contains(stderr, "role operator") {
		t.Errorf("import as a viewer: exit code %d, %s", code, stderr)
	}
	testenv.Eventually(t, "all is flushed", func() bool { return totalsOf(t, tls).Pending == 0 })
	if err := tls.Terminate(); err != nil {
		t.Fatal(err)
	}
	say(t, exec.CommandContext(t.Context(), "cp", "-a", filepath.Join(tls.Data, "store"), store))

	logins := testcluster.Start(t, singleNode(2, "")).Nodes()[0]
	asAdmin(t, logins, "device logins required")
	asAdmin(t, logins, "archive restore --dir "+store+" --work "+filepath.Join(dir, "work"))
	hasRows(t, logins, "meter", 3000)
}

func TestDeviceBeginsAnewAfterADeletionWhateverItsClockWas(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) { beginAnew(t, "files") })
}

func TestDeviceBeginsAnewAfterADeletionWhateverItsClockWasWithADatabase(t *testing.T) {
	t.Parallel()
	beginAnew(t, "database")
}

func beginAnew(t *testing.T, store string) {
	url := ""
	if store == "database" {
		url = pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	}
	n, now := testcluster.Start(t, singleNode(1, url)).Nodes()[0], time.Now()
	publish := func(value int, offsets ...time.Duration) {
		t.Helper()
		for _, offset := range offsets {
			line := fmt.Appendf(nil, `{"device_id":"a","timestamp":%d,"sensors":{"v":%d}}`, now.Add(offset).UnixMilli(), value)
			if _, err := clientOf(t, n).Publish(t.Context(), line, ""); err != nil {
				t.Fatal(err)
			}
		}
	}
	publish(1, 0, 365*24*time.Hour)
	asAdmin(t, n, "device delete a --data --confirm")
	asAdmin(t, n, "device register a --token")
	publish(2, -time.Minute, time.Second, 9*time.Minute)
	publish(1, 0, 365*24*time.Hour)
	testenv.Eventually(t, "all is flushed", func() bool { return totalsOf(t, n).Pending == 0 })
	hasRows(t, n, "a", 3)
}

func TestAuditExportGoesOnAfterARollback(t *testing.T) {
	testcluster.Simulate(t, testAuditExportGoesOnAfterARollback)
}

func testAuditExportGoesOnAfterARollback(t *testing.T) {
	n, dir := testcluster.Start(t, singleNode(1, "")).Nodes()[0], t.TempDir()
	createTokens := func(names ...string) {
		t.Helper()
		for _, name := range names {
			asAdmin(t, n, "token create --role viewer "+name)
		}
		testenv.Eventually(t, "the audit log has the tokens", func() bool { return strings.Contains(asAdmin(t, n, "audit export"), names[len(names)-1]) })
	}
	export := func(position string) string {
		return asAdmin(t, n, "audit export --position "+filepath.Join(dir, position))
	}
	createTokens("first")
	rollBack := diskSnapshot(t, n)
	createTokens("lost-1", "lost-2", "lost-3")
	for _, position := range []string{"shorter", "equal", "longer", "hashless"} {
		wants(t, "the first export", export(position), "lost-3")
	}
	if err := os.Remove(filepath.Join(dir, "hashless.hashes")); err != nil {
		t.Fatal(err)
	}
	// The export compares this time with those of the records, and the file system does not follow a simulated clock.
	if err := os.Chtimes(filepath.Join(dir, "hashless"), time.Time{}, time.Now()); err != nil {
		t.Fatal(err)
	}
	rollBack()
	createTokens("new-1")
	wants(t, "from a shorter log", export("shorter"), "rolled back", "new-1")
	createTokens("new-2", "new-3")
	wants(t, "from a log of the same length", export("equal"), "rolled back", "new-1", "new-3")
	createTokens("new-4")
	for _, position := range []string{"longer", "hashless"} {
		wants(t, "from a longer log", export(position), "rolled back", "new-1", "new-4")
		if out := export(position); out != "" {
			t.Errorf("the export after it: %s", out)
		}
	}
}
