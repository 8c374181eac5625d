package fleetcheck

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
)

const (
	appliedRules = 200
	// applyWindow covers the review, the commit and the 20 s in which shards evaluate the latest values.
	applyWindow = 30 * time.Second
)

func siteRules(sites []string, threshold int) (req v1.ApplyRequest) {
	for _, site := range sites {
		spec := fmt.Appendf(nil, `{"condition": "temperature > %d", "devices": "attributes.site = \"%s\""}`, threshold, site)
		req.Settings = append(req.Settings, v1.Setting{SettingID: v1.SettingID{Kind: "rule", Name: site}, Spec: spec})
	}
	return req
}

// TestApplyLatency compares the latency of PUBACK at half of the measured capacity, with and without an apply of one rule for each
// site. The first round creates the rules, and the others change all of them. It fails if an apply or a message fails.
func TestApplyLatency(t *testing.T) {
	rounds := setting(t, "ROUNDS", 0)
	if rounds == 0 {
		t.Skip("make bench-apply runs it")
	}
	devices := setting(t, "DEVICES", 1_000_000)
	var sites []string
	for i := range appliedRules {
		sites = append(sites, fmt.Sprint("site-", i))
	}
	var c cluster
	c.startNodes(t, os.Getenv("FLEET_BINARY"))
	load := bench.Load{
		Addrs: []string{c.Nodes()[0].MQTT}, Connections: 1, Window: 10_000, Devices: devices, Duration: time.Hour, Most: uint64(devices),
		Source: simulate.NewFleet(simulate.Config{Devices: devices, Seed: 1, Sites: sites}),
	}
	run := func() *bench.Result {
		result, err := bench.Run(t.Context(), load)
		must(t, err)
		if result.Acked != result.Published {
			t.Fatalf("only %d of %d messages were acknowledged", result.Acked, result.Published)
		}
		return result
	}
	run() // registers the devices
	load.Most = 0
	load.Duration = applyWindow / 2
	load.Rate = run().Rate() / 2
	load.Duration = applyWindow
	fmt.Printf("%d devices, half load is %.0f messages/s\n", devices, load.Rate)
	p99 := func() float64 { return float64(run().Latency.ValueAtQuantile(99)) / 1000 }
	var ratios []float64
	for round := range rounds {
		without := p99()
		var applying errgroup.Group
		applying.Go(func() error {
			began := time.Now()
			result, err := c.api.Apply(t.Context(), siteRules(sites, 500+round))
			fmt.Printf("%d rules changed in %.1f s, with %d warnings\n", len(result.Changes), time.Since(began).Seconds(), len(result.Warnings))
			return err
		})
		with := p99()
		must(t, applying.Wait())
		fmt.Printf("round %d: p99 is %.0f ms without, %.0f ms with apply\n", round, without, with)
		ratios = append(ratios, with/without)
	}
	slices.Sort(ratios)
	fmt.Printf("apply multiplies the p99 by %.1f (median; %.1f to %.1f)\n", ratios[rounds/2], ratios[0], ratios[rounds-1])
}
