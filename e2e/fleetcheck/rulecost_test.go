package fleetcheck

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/usage"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
)

// hundredRules all apply to every device. Some thresholds lie inside the range of the readings.
func hundredRules() (rules []v1.RuleDefinition) {
	add := func(count int, first, step float64, rule v1.RuleDefinition) {
		for i := range count {
			r := rule
			r.Condition = fmt.Sprintf(rule.Condition, first+step*float64(i))
			rules = append(rules, r)
		}
	}
	add(20, 30, 2, v1.RuleDefinition{Condition: "temperature > %g", For: "10m"})
	add(15, 10, -2, v1.RuleDefinition{Condition: "temperature < %g", ClearAfter: "5m"})
	add(15, 70, 2, v1.RuleDefinition{Condition: "humidity > %g and temperature > 25"})
	add(10, 960, -5, v1.RuleDefinition{Condition: "pressure < %g"})
	add(10, 35, 1, v1.RuleDefinition{Condition: "temperature > coalesce(attributes.limit, %g)"})
	add(8, 60, 3, v1.RuleDefinition{Condition: "humidity - temperature > %g"})
	add(6, 5, 1, v1.RuleDefinition{Condition: "change(temperature, 10m) > %g"})
	add(6, 11, 1, v1.RuleDefinition{Condition: "bit(pressure, %g)"})
	add(6, 33, 1, v1.RuleDefinition{Condition: "temperature > %g", Schedule: "Mon-Sun 00:05-23:55", TimeZone: "Europe/Oslo"})
	add(2, 20, -10, v1.RuleDefinition{Condition: "battery < %g"})
	add(2, 1, 23, v1.RuleDefinition{Condition: "last_seen < -%gh"})
	return rules
}

func TestRuleCost(t *testing.T) {
	if setting(t, "RATE", 0) == 0 {
		t.Skip("make bench-rules runs it")
	}
	compareCost(t, 5, 20*time.Second, func(cl *client.Client) {
		for i, rule := range hundredRules() {
			_, err := cl.SetRule(t.Context(), fmt.Sprint("rule-", i), rule)
			must(t, err)
		}
	})
}

// compareCost sends the same load to two clusters at the same time, enables a feature in one, and compares their CPU time.
// In version 1.1, no such feature added more than the noise.
func compareCost(t *testing.T, rounds int, length time.Duration, enable func(*client.Client)) {
	rate := setting(t, "RATE", 0)
	devices := setting(t, "DEVICES", 100_000)
	var clusters [2]cluster
	var loads [2]bench.Load
	for i := range clusters {
		clusters[i].startNodes(t, os.Getenv("FLEET_BINARY"))
		loads[i] = bench.Load{
			Addrs: []string{clusters[i].Nodes()[0].MQTT}, Connections: 1, Window: 10_000, Devices: devices, Rate: float64(rate),
			Duration: max(length, time.Duration(devices)*time.Second/time.Duration(rate)),
			Source:   simulate.NewFleet(simulate.Config{Devices: devices, Seed: 1}),
		}
	}
	enable(clusters[1].api)
	var extra []float64
	for round := range rounds + 1 {
		var cost [2]float64
		var both errgroup.Group
		for i := range clusters {
			both.Go(func() (err error) {
				cost[i], err = clusters[i].microsPerMessage(t.Context(), loads[i])
				return err
			})
		}
		must(t, both.Wait())
		fmt.Printf("round %d: %.1f us per message without, %.1f with\n", round, cost[0], cost[1])
		if round > 0 { // the first one registers the devices
			extra = append(extra, 100*(cost[1]/cost[0]-1))
		}
	}
	open, err := clusters[1].api.AlertSummary(t.Context(), client.AlertQuery{})
	must(t, err)
	slices.Sort(extra)
	fmt.Printf("the feature adds %.1f%% (median; %.1f to %.1f), with %d open alerts\n", extra[rounds/2], extra[0], extra[rounds-1], open.Open)
	if limit := 100 * (regressionMax - 1); extra[rounds/2] > limit {
		t.Errorf("regression: want at most %.0f%%", limit)
	}
}

func (c *cluster) microsPerMessage(ctx context.Context, load bench.Load) (float64, error) {
	var acked uint64
	used, err := usage.Measure(c.Nodes(), func() error {
		result, err := bench.Run(ctx, load)
		if acked = result.Acked; err == nil && acked != result.Published {
			err = fmt.Errorf("only %d of %d messages were acknowledged", acked, result.Published)
		}
		return err
	})
	return float64(used.CPU.Microseconds()) / float64(acked), err
}
