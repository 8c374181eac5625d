package scenarios

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench"
)

// budgetRegressionMax is the highest accepted ratio of a cost to that of the previous release. It leaves room for the noise
// between runs on a shared machine.
const budgetRegressionMax = 1.25

// TestLatencyBudget is make bench-budget. It fails if a run loses a message, or if a budget of 50 ms costs more than in the
// previous release. The savings over the default budget are only reported.
func TestLatencyBudget(t *testing.T) {
	if os.Getenv("BUDGET_BINARY") == "" {
		t.Skip("run make bench-budget")
	}
	rounds, err := strconv.Atoi(os.Getenv("BUDGET_ROUNDS"))
	if err != nil {
		t.Fatal(err)
	}
	measure := func(binary string, budget time.Duration) ScaleRun {
		cfg := ScaleConfig{Connections: 10_000, Rate: 1000, Duration: time.Minute, LatencyBudget: budget, Setup: bench.Setup{Binary: binary, Shards: 8, Seed: 1}}
		run, checks, err := cfg.run(t.Context(), 3, "")
		if err != nil || checks.Err() != nil {
			t.Fatal(binary, err, checks.Err())
		}
		return run
	}
	var standard, before, after []ScaleRun
	for range rounds {
		standard = append(standard, measure(os.Getenv("BUDGET_BINARY"), 0))
		before = append(before, measure(os.Getenv("BUDGET_BEFORE"), 50*time.Millisecond))
		after = append(after, measure(os.Getenv("BUDGET_BINARY"), 50*time.Millisecond))
	}
	median := func(runs []ScaleRun, value func(ScaleRun) float64) float64 {
		var values []float64
		for _, r := range runs {
			values = append(values, value(r))
		}
		slices.Sort(values)
		return values[len(values)/2]
	}
	const tcpHeaderBytes = 52
	fmt.Printf("%-38s %10s %10s %6s %14s %6s\n", "", "default", "50 ms", "ratio", "50 ms, before", "ratio")
	for _, figure := range []struct {
		name    string
		checked bool
		value   func(ScaleRun) float64
	}{
		{"busy cores", true, func(r ScaleRun) float64 { return r.Cores }},
		{"log syncs/s", true, func(r ScaleRun) float64 { return r.Syncs * r.Rate }},
		{"disk writes, kB/s", true, func(r ScaleRun) float64 { return r.DiskBytes * r.Rate / 1000 }},
		{"network writes/s", false, func(r ScaleRun) float64 { return r.Writes * r.Rate }},
		{"between zones, kB/s", false, func(r ScaleRun) float64 { return r.CrossZoneBytes * r.Rate / 1000 }},
		{"with a TCP/IP header per write, kB/s", true, func(r ScaleRun) float64 { return (r.CrossZoneBytes + tcpHeaderBytes*r.Writes) * r.Rate / 1000 }},
		{"p50, ms", false, func(r ScaleRun) float64 { return r.P50 }},
		{"p99, ms", true, func(r ScaleRun) float64 { return r.P99 }},
	} {
		byDefault := median(standard, figure.value)
		previous := median(before, figure.value)
		now := median(after, figure.value)
		fmt.Printf("%-38s %10.2f %10.2f %6.3f %14.2f %6.3f\n", figure.name, byDefault, now, now/byDefault, previous, now/previous)
		if figure.checked && now > budgetRegressionMax*previous {
			t.Errorf("%s: %.2f times the previous release, want at most %v", figure.name, now/previous, budgetRegressionMax)
		}
	}
}
