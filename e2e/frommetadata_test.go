package e2e

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestPrintedCommandMovesTheHistoryOfAnAttributeToReadings(t *testing.T) {
	t.Parallel()
	url := pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Nodes, o.Database, o.FlushInterval = 1, url, 200*time.Millisecond })
	n := c.Nodes()[0]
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
	start := time.Now().UnixMilli() - 60_000
	message := func(i int, rssi any) string {
		return fmt.Sprintf(`{"device_id":"p1","timestamp":%d,"sensors":{"rpm":1},"metadata":{"rssi":%v}}`+"\n", start+int64(i), rssi)
	}
	const before = 10_000
	var lines strings.Builder
	for i := range before {
		lines.WriteString(message(i, -40-i%2))
	}
	post(t, n, lines.String())

	command := regexp.MustCompile(`echo '(.*)' \| sluice apply -f -`)
	var match []string
	testenv.Eventually(t, "the status names the attribute", func() bool {
		match = command.FindStringSubmatch(succeeds(t, n, "status"))
		return match != nil
	})
	succeeds(t, n, "apply", "-f", writeTemporary(t, match[1]))
	testenv.Eventually(t, "the notice ends", func() bool { return !command.MatchString(succeeds(t, n, "status")) })

	repeated := message(before-1, -41)
	post(t, n, repeated+message(before, -70)+message(before+1, `"none"`)+message(before+2, -72))
	await("select string_agg(value::text, ' ' order by time) from telemetry where sensor = 'rssi'", "-41 -70 -72")
	await("select count(*)::text from telemetry where sensor = 'rpm'", fmt.Sprint(before+3))
	await("select attributes ->> 'rssi' from devices", "-72")
	await("select string_agg(value, ' ') from device_changes where value not in ('-40', '-41')", "none")
	await("select count(*)::text from device_changes", fmt.Sprint(before+1))

	pattern := writeTemporary(t, "{kind: sensor, name: all, spec: {sensor: 'r*', from_metadata: true}}")
	if _, stderr, code := try(t, "apply", "-f", pattern, "--api", n.URL()); code != 1 || !strings.Contains(stderr, "one name on all devices") {
		t.Errorf("a pattern gives exit code %d and %q", code, stderr)
	}
	succeeds(t, n, "settings", "delete", "sensor", "metadata-rssi")
	post(t, n, message(before+3, -73))
	await("select count(*)::text from device_changes where value = '-73'", "1")
}
