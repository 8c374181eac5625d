package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestDraftedViewAndLatestValuesInSQL(t *testing.T) {
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	url := server.Database(t)
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Nodes, o.Database, o.FlushInterval = 1, url, 200*time.Millisecond })
	n := c.Nodes()[0]
	const messages = `{"device_id":"p1","timestamp":"2026-01-23T15:24:46Z","sensors":{"Motor.rpm":1500,"running":true,"mode":"eco"},"metadata":{"site":"north"}}
{"device_id":"fan","timestamp":"2026-01-23T15:24:46Z","sensors":{"Motor.rpm":90,"speed":2}}`
	if _, err := clientOf(t, n).Publish(t.Context(), []byte(messages), ""); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "group", "add", "pumps", "p1")
	draft := succeeds(t, n, "database", "draft-view", "pumps", "--group", "pumps")
	succeeds(t, n, "apply", "-f", writeTemporary(t, draft))
	db, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close(context.Background()) }()
	await := func(sql, want string) {
		t.Helper()
		testenv.Eventually(t, sql+" gives "+want, func() bool {
			var got string
			return db.QueryRow(t.Context(), sql).Scan(&got) == nil && got == want
		})
	}
	await("select string_agg(concat_ws(' ', device_id, motor_rpm, running, mode, site), ',') from pumps", "p1 1500 t eco north")
	await("select count(*)::text from telemetry_latest, sluice_series_scan where before = '-infinity'", "5")
	server.Exec(t, url, "create view report as select motor_rpm from pumps")
	fails(t, n, "depend on it: report", "apply", "-f", writeTemporary(t, "kind: view\nname: pumps\nspec: {columns: [{sensor: running}]}"))
	server.Exec(t, url, "drop view report")
	succeeds(t, n, "settings", "delete", "view", "pumps")
	await("select count(*)::text from pg_views where viewname = 'pumps'", "0")
}
