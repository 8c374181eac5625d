package pipeline

import (
	"fmt"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// sluice is a cluster of three nodes with the recommended latency budget.
type sluice struct {
	binary   string
	window   time.Duration
	declared bool // signal_strength is declared with from_metadata
}

func (s sluice) start(t *testing.T, db *database) *pipeline {
	c := testcluster.StartWith(t, devcluster.Options{
		Binary: s.binary, Nodes: 3, Zones: []string{"a", "b", "c"}, Shards: 24, Database: db.url, OwnSessions: true,
		Environ: []string{"SLUICE_WAL_LATENCY_BUDGET=50ms", fmt.Sprint("SLUICE_STORE_BATCH_WINDOW=", s.window)},
	})
	first := c.Nodes()[0]
	if s.declared {
		client, err := first.Client()
		must(t, err)
		spec := []byte(`{"sensor": "signal_strength", "from_metadata": true}`)
		setting := v1.Setting{SettingID: v1.SettingID{Kind: "sensor", Name: "signal"}, Spec: spec}
		_, err = client.Apply(t.Context(), v1.ApplyRequest{Settings: []v1.Setting{setting}})
		must(t, err)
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
	for _, n := range c.Nodes() {
		p.brokers = append(p.brokers, n.MQTT)
		p.pids = append(p.pids, n.PID)
	}
	return p
}
