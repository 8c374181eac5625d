package migration

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// recordHistory starts the team's database with one device, whose count rises to -1.
func (r *rig) recordHistory(device string, rows int) {
	r.startDatabase(fmt.Sprintf("SELECT now() + i * interval '1 minute', '%s', 'ENERGY.Count', i FROM generate_series(-%d, -1) i", device, rows))
}

// startDatabase fills the table of the guide from a query.
func (r *rig) startDatabase(query string) {
	options := pgtest.Options{Programs: os.Getenv("TIMESCALE")}
	statements := []string{"CREATE TABLE readings (time timestamptz NOT NULL, device_id text, sensor text, value float8)"}
	if options.Programs != "" {
		options.Settings = []string{"shared_preload_libraries = timescaledb"}
		statements = append(statements, "CREATE EXTENSION timescaledb", "SELECT create_hypertable('readings', 'time')")
	}
	server := pgtest.Start(r.t, options)
	url := server.Database(r.t)
	server.Exec(r.t, url, append(statements, "INSERT INTO readings "+query)...)
	r.environ = []string{"OLD_DATABASE=" + url, "START=" + time.Now().UTC().Format(time.RFC3339)}
}

func (r *rig) nodeCPU() float64 {
	metrics, err := devcluster.Metrics(r.t.Context(), r.api)
	must(r.t, err)
	return metrics["process_cpu_seconds_total"]
}

func TestHistoryIsKeptFromSubscribers(t *testing.T) {
	const readings = 300_000
	r := newRig(t, 1)
	r.startDatabase(`SELECT date_trunc('minute', now()) - i * interval '1 minute', 'm' || d, sensor, round((20 + 5 * sin(i / 50.0 + d))::numeric, 2)
		FROM generate_series(1, 1000) i, generate_series(1, 100) d, unnest(ARRAY['temp', 'humidity', 'power']) sensor`)
	r.spawn("subscriber.log", "stdbuf -oL "+r.asBackend("mosquitto_sub", r.nodes[0].MQTT)+" -d -t '#'")
	testenv.Eventually(t, "the subscriber listens", func() bool { return strings.Contains(r.read("subscriber.log"), "Subscribed") }, 2*time.Minute)
	measure := func(route, prefix, flags string) {
		before := r.nodeCPU()
		out := r.run(fmt.Sprintf(`TIMEFORMAT='cpu %%U %%S'
			psql "$OLD_DATABASE" -c "COPY (SELECT time, '%s' || device_id AS device_id, sensor, value FROM readings ORDER BY 1, 2) TO STDOUT CSV HEADER" |
				{ time sluice import - %s; }`, prefix, flags))
		var user, system float64
		_, err := fmt.Sscanf(regexp.MustCompile("cpu .*").FindString(out), "cpu %f %f", &user, &system)
		if err != nil || !strings.Contains(out, "readings: 300,000 stored") {
			t.Fatalf("%v: %s", err, out)
		}
		importer := (user + system) * 1e6 / readings
		node := (r.nodeCPU() - before) * 1e6 / readings
		t.Logf("%s: %.1f µs of CPU per reading, %.1f in the import and %.1f in the node", route, importer+node, importer, node)
	}
	measure("over MQTT", "a", "")
	r.run(`sluice policy set open - <<<'rules: [{allow: [connect, subscribe], clients: "*", topics: "#"}]'`) // imports now use the API
	measure("over the API", "b", "--no-publish")

	r.run(`printf 'time,device_id,t\n%s,last,1\n' "$START" | sluice import - --publish`)
	testenv.Eventually(t, "the last import is published", func() bool { return strings.Contains(r.read("subscriber.log"), "devices/last/telemetry") }, 2*time.Minute)
	if n := strings.Count(r.read("subscriber.log"), "received PUBLISH"); n != 1 {
		t.Errorf("the subscriber got %d messages, want only that of the plain import", n)
	}
}
