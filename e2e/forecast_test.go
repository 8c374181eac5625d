package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestForecasts goes through docs/guides/forecast.md with both stores. With the embedded one, it kills a node before the rule fires.
func TestForecasts(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) { forecastTanks(t, testcluster.Start(t)) })
}

func TestForecastsWithADatabase(t *testing.T) {
	t.Parallel()
	url := pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	forecastTanks(t, testcluster.Start(t, func(o *devcluster.Options) { o.Nodes, o.Zones, o.Database = 1, []string{"a"}, url }))
}

func forecastTanks(t *testing.T, c *devcluster.Cluster) {
	cl, err := client.New(client.Config{URL: "http://" + c.Nodes()[0].HTTP, Retries: 20})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	m, began := managed{t, c, cl}, time.Now().Add(-150*time.Hour).Truncate(time.Hour)
	const tanks = 6
	report := func(from, to int, level func(hour int) float64) {
		t.Helper()
		var lines []byte
		for hour := from; hour < to; hour++ {
			for tank := range tanks {
				lines = fmt.Appendf(lines, `{"device_id":"tank-%d","timestamp":%d,"sensors":{"level":%g}}`+"\n", tank, began.Unix()+int64(3600*hour), level(hour))
			}
		}
		testenv.Eventually(t, "the readings are accepted", func() error {
			counts, err := cl.Publish(t.Context(), lines, "")
			if err != nil {
				return err
			}
			return testenv.Expect(counts.Applied+counts.Duplicate == tanks*(to-from))
		})
	}
	draining := func(hour int) float64 { return 100 - float64(hour)/2 }
	rule := []string{"level <= 0", "--within", "3d"}

	report(0, 121, draining)
	awaitFlushed(t, c)
	m.says("tank-0 level falls to 0 in 3d8h", "forecast", "tank-0", "--below", "0")
	m.says("falls to 0 in 3d8h", "forecast", "tank-0", "--below", "0", "--step", "2h")
	m.says("!a forecast of 30d needs 7d12h", "forecast", "tank-0", "--horizon", "30d")
	m.says("!neither a file nor a device", "forecast", "tank-9")
	m.says("!single comparison", "rule", "set", "x", "level = 0", "--within", "3d")
	m.says("is active", append([]string{"rule", "set", "tank-empty"}, rule...)...)
	m.says("within: 3d", "rule", "list")
	if len(c.Nodes()) > 1 {
		if err := c.Nodes()[1].Kill(); err != nil {
			t.Fatal(err)
		}
	}
	report(130, 131, draining) // one reading is enough only if the stored history has survived
	testenv.Eventually(t, "every tank has an anomaly", func() bool { return len(m.raised()) == tanks })
	m.says("level is 35, expected <= 0 in 70h", "alert", "list", "--open")
	report(131, 132, func(int) float64 { return 100 })
	testenv.Eventually(t, "the refill closes the anomalies", func() bool { return len(m.raised()) == 0 })
	m.says("alerts: 6, on 6 of 6 devices", slices.Concat([]string{"rule", "test", "--from", "21h"}, rule)...)
}
