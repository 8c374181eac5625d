package bench

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"
)

// TestLatencyBudget is make bench-budget.
func TestLatencyBudget(t *testing.T) {
	if os.Getenv("BUDGET_BINARY") == "" {
		t.Skip("run make bench-budget")
	}
	rounds, err := strconv.Atoi(os.Getenv("BUDGET_ROUNDS"))
	if err != nil {
		t.Fatal(err)
	}
	measure := func(binary string, budget time.Duration) ScaleRun {
		cfg := ScaleConfig{Connections: 10_000, Rate: 1000, Duration: time.Minute, LatencyBudget: budget, Setup: Setup{Binary: binary, Shards: 8, Seed: 1}}
		run, checks, err := cfg.run(t.Context(), 3, "")
		if err != nil || checks.Err() != nil {
			t.Fatal(binary, err, checks.Err())
		}
		return run
	}
	var before, after []ScaleRun
	for range rounds {
		before = append(before, measure(os.Getenv("BUDGET_BEFORE"), 0))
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
	p99 := func(r ScaleRun) float64 { return r.P99 }
	const tcpHeaderBytes = 52
	fmt.Printf("%-38s %10s %10s %6s\n", "", "before", "50 ms", "ratio")
	for _, figure := range []struct {
		name     string
		ratioMax float64 // 0 is no goal
		value    func(ScaleRun) float64
	}{
		{"busy cores", 0.25, func(r ScaleRun) float64 { return r.Cores }},
		{"log syncs/s", 0.1, func(r ScaleRun) float64 { return r.Syncs * r.Rate }},
		{"disk writes, kB/s", 0.1, func(r ScaleRun) float64 { return r.DiskBytes * r.Rate / 1000 }},
		{"network writes/s", 0, func(r ScaleRun) float64 { return r.Writes * r.Rate }},
		{"between zones, kB/s", 0, func(r ScaleRun) float64 { return r.CrossZoneBytes * r.Rate / 1000 }},
		{"with a TCP/IP header per write, kB/s", 0.5, func(r ScaleRun) float64 { return (r.CrossZoneBytes + tcpHeaderBytes*r.Writes) * r.Rate / 1000 }},
		{"p50, ms", 0, func(r ScaleRun) float64 { return r.P50 }},
		{"p99, ms", 0, p99},
	} {
		a, b := median(before, figure.value), median(after, figure.value)
		fmt.Printf("%-38s %10.2f %10.2f %6.3f\n", figure.name, a, b, b/a)
		if figure.ratioMax > 0 && !(b/a <= figure.ratioMax) {
			t.Errorf("%s: ratio %.3f, want at most %v", figure.name, b/a, figure.ratioMax)
		}
	}
	if got := median(after, p99); got > 100 {
		t.Errorf("p99 is %.0f ms, want at most twice the budget", got)
	}
}
