package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestImportReportsTheRowsInTheDatabase(t *testing.T) {
	t.Parallel()
	url := pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	n := testcluster.Start(t, func(o *devcluster.Options) { o.Database, o.FlushInterval = url, 200*time.Millisecond }).Nodes()[0]
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	text, begin := "time,level,mode\n", time.Now().Add(-time.Hour).Unix()
	for i := range int64(1500) {
		text += fmt.Sprintf("%d,%d.5,%s\n", begin+i, i, []string{"idle", "run"}[i/750])
	}
	file := filepath.Join(t.TempDir(), "tank.csv")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	check := func(device string, wantCode int, want string) {
		t.Helper()
		stdout, stderr, code := try(t, "import", file, "--state", "none", "--device-id", device, "--api", "http://"+n.HTTP)
		if code != wantCode || !strings.Contains(stdout, "readings: "+want+"\n") {
			t.Errorf("exit code %d, want %d and %q:\n%s%s", code, wantCode, want, stdout, stderr)
		}
	}
	check("tank", 0, "3,000 stored, 0 already present")
	check("tank", 0, "0 stored, 3,000 already present")
	if _, err := conn.Exec(t.Context(), "alter table telemetry add constraint plausible check (value > 2) not valid"); err != nil {
		t.Fatal(err)
	}
	check("other", 1, "2,998 stored, 0 already present, 2 missing")
}

func TestUnknownDeviceTagIsNamedAndCanBeSet(t *testing.T) {
	testcluster.Simulate(t, testUnknownDeviceTagIsNamedAndCanBeSet)
}

func testUnknownDeviceTagIsNamedAndCanBeSet(t *testing.T) {
	nodes := testcluster.Start(t).Nodes()
	write := func(query string) (warning string) {
		t.Helper()
		points := strings.NewReader("gps,depot=north,van=v1 speed=1\ngps,depot=north,van=v2 speed=2\n")
		res, err := http.Post("http://"+nodes[0].HTTP+"/write?"+query, "text/plain", points)
		if err != nil || res.StatusCode != http.StatusNoContent {
			t.Fatalf("write: %+v, %v", res, err)
		}
		res.Body.Close()
		return res.Header.Get("Sluice-Warning")
	}
	if warning := write("device=yard"); warning != "" {
		t.Errorf("warning despite an explicit device: %s", warning)
	}
	wants(t, "warning", write("db=fleet"), `device "fleet"`, `tag "van"`)
	wants(t, "status", succeeds(t, nodes[1], "status"), `tag "van"`)
	wants(t, "fallback device", succeeds(t, nodes[1], "query", "fleet"), "gps.speed{depot=north,van=v2}")

	fails(t, nodes[2], "invalid device tag", "mapping", "device-tags", " van")
	succeeds(t, nodes[2], "mapping", "device-tags", "van")
	if output := write("db=fleet") + succeeds(t, nodes[1], "status"); strings.Contains(output, "device tag") {
		t.Errorf("warning after setting the tag: %s", output)
	}
	wants(t, "device", succeeds(t, nodes[1], "query", "v2"), "gps.speed{depot=north}")
	wants(t, "clear", succeeds(t, nodes[1], "mapping", "device-tags", "--clear"), "none")
}

func TestWriterOfExpiredReadingsIsWarned(t *testing.T) {
	testcluster.Simulate(t, testWriterOfExpiredReadingsIsWarned)
}

func testWriterOfExpiredReadingsIsWarned(t *testing.T) {
	n := testcluster.Start(t, func(o *devcluster.Options) { o.Nodes = 1 }).Nodes()[0]
	warned := func(path, body string) bool {
		res, err := http.Post("http://"+n.HTTP+path, "application/json", strings.NewReader(body))
		if err != nil || res.StatusCode > http.StatusNoContent {
			t.Fatalf("write to %s: %+v, %v", path, res, err)
		}
		res.Body.Close()
		return strings.Contains(res.Header.Get("Sluice-Warning"), "may count as a repeat")
	}
	succeeds(t, n, "retention", "set", "--keep", "48h", "--confirm")
	testenv.Eventually(t, "a warning about line protocol", func() bool { return warned("/write?device=d", "m v=1 1700000000000000000") })
	old := warned("/api/v1/telemetry", `{"device_id":"d","timestamp":1700000000,"sensors":{"v":1}}`)
	current := warned("/api/v1/telemetry", `{"device_id":"d","sensors":{"v":1}}`)
	if !old || current {
		t.Errorf("warned about an old reading: %v, about a current one: %v", old, current)
	}
}
