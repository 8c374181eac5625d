package pipeline

import (
	"fmt"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// sluice is a cluster of three nodes with the recommended latency budget.
type sluice struct {
	binary   string
	window   time.Duration
	declared bool // signal_strength is declared with from_metadata
	table    bool // the store is embedded, and the database has a wide table
}

func (s sluice) start(t *testing.T, db *database) *pipeline {
	options := devcluster.Options{
		Binary: s.binary, Nodes: 3, Zones: []string{"a", "b", "c"}, Shards: 24, OwnSessions: true,
		Environ: []string{"SLUICE_WAL_LATENCY_BUDGET=50ms"},
	}
	if !s.table {
		options.Database = db.url
		options.Environ = append(options.Environ, fmt.Sprint("SLUICE_STORE_BATCH_WINDOW=", s.window))
	}
	c := testcluster.StartWith(t, options)
	first := c.Nodes()[0]
	apply := func(kind, name, spec string) {
		client, err := first.Client()
		must(t, err)
		setting := v1.Setting{SettingID: v1.SettingID{Kind: kind, Name: name}, Spec: []byte(spec)}
		_, err = client.Apply(t.Context(), v1.ApplyRequest{Settings: []v1.Setting{setting}})
		must(t, err)
	}
	if s.declared {
		apply("sensor", "signal", `{"sensor": "signal_strength", "from_metadata": true}`)
	}
	if s.table {
		apply("table", "telemetry", fmt.Sprintf(`{"url": {"value": %q}, "window": "%s", "columns": [{"attribute": "firmware_version"}]}`, db.url, s.window))
		testenv.Eventually(t, "the table exists", func() bool { return db.number("select count(to_regclass('telemetry'))") == 1 })
	}
	crash := func() error {
		if err := first.Kill(); err != nil {
			return err
		}
		time.Sleep(downtime)
		return first.Start()
	}
	until := time.Now().Add(72 * time.Hour).Format(time.RFC3339)
	p := &pipeline{
		messages:  "(select * from telemetry where sensor = 'temperature') t",
		fleetHour: "select avg(value) from telemetry where sensor = 'temperature' and time > now() - interval '1 hour'",
		compress:  fmt.Sprintf(`call sluice_compress(0, '{"until": "%s"}')`, until),
		aggregate: "call refresh_continuous_aggregate('telemetry_1h', now() - interval '1 day', now() + interval '2 hours')",
		faults:    []fault{{"node", crash}},
		exact:     true,
		lag:       s.window,
	}
	if s.table {
		p.messages = "telemetry"
		p.fleetHour = "select avg(temperature) from telemetry where time > now() - interval '1 hour'"
		p.compress = ""
		p.aggregate = ""
	}
	for _, n := range c.Nodes() {
		p.brokers = append(p.brokers, n.MQTT)
		p.pids = append(p.pids, n.PID)
	}
	return p
}
