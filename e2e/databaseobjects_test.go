package e2e

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

func writeTemporary(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestReviewsNameTheObjectsOfUsers(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := server.Database(t)
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Nodes, o.Database, o.FlushInterval = 1, url, 200*time.Millisecond })
	n := c.Nodes()[0]
	if _, err := clientOf(t, n).Publish(t.Context(), []byte(`{"device_id":"p1","timestamp":"2026-01-23T15:24:46Z","sensors":{"t":1}}`), ""); err != nil {
		t.Fatal(err)
	}
	awaitFlushed(t, c)
	server.Exec(t, url, "create materialized view report as select count(*) from telemetry", "create table assets (device text references devices)")
	names := func(want string, args ...string) {
		t.Helper()
		stdout, stderr, _ := try(t, args...)
		wants(t, args[0]+" "+args[1], stdout+stderr, want)
	}
	api := "--api=http://" + n.HTTP
	names("view report loses", "retention", "set", "--sensor", "t", "--keep", "3d", api)
	names("view report loses", "apply", "-f", writeTemporary(t, "kind: retention\nspec: {rules: [{keep: 3d}]}"), api)
	succeeds(t, n, "retention", "set", "--group", "brief", "--keep", "3d", "--confirm")
	names("view report loses", "apply", "-f", writeTemporary(t, "kind: group\nname: brief\nspec: {devices: [p1]}"), api)
	names("assets_device_fkey blocks", "device", "delete", "p1", "--data", api)
	names("view report keeps", "device", "delete-readings", "p1", "--sensor", "t", "--from", "2026-01-23", "--to", "2026-01-24", api)
	config := writeTemporary(t, "node: {id: n1, zone: a, data: /nonexistent}\ncluster: {secret: 0123456789abcdef0123456789abcdef}\n"+
		"store: {retention: 30d, database: '"+url+"'}")
	names("because of store.retention, the materialized view report", "database", "migrate", config, "--dry-run")
}
