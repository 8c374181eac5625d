package scenarios

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// TraceConfig of the scenario that measures what tracing costs.
type TraceConfig struct {
	Rounds   int           `default:"10" help:"Number of rounds, each with two fresh clusters. Quadrupling it halves the uncertainty."`
	Duration time.Duration `default:"20s" help:"Duration of the load in each round."`
	Sample   float64       `default:"0.01" help:"Fraction of publishes for which spans are exported."`
	bench.Setup
}

// TraceCost compares a cluster without any tracing to one that keeps the way of all messages and exports spans.
type TraceCost struct {
	Sample float64   `json:"sample"`
	Off    TraceSide `json:"off"`
	On     TraceSide `json:"on"`
	// Cost is the throughput that is lost, the mean over the rounds. The true one is within Error of it, 19 times of 20.
	Cost   float64       `json:"throughput_cost_percent"`
	Error  float64       `json:"error_percent"`
	Spans  float64       `json:"spans_sent"`
	Lost   float64       `json:"spans_lost"`
	Checks report.Checks `json:"-"`
}

// TraceSide is the clusters of one kind.
type TraceSide struct {
	Rates []float64 `json:"acknowledged_per_second"` // in the turns of each round
	CPU   float64   `json:"cpu_us_per_message"`      // of all nodes

	tally bench.Tally
	cpu   time.Duration
}

const traceCostMax = 2 // percent

// RunTrace starts two clusters for each round, because one that has placed its leaders or its memory well stays faster.
func RunTrace(ctx context.Context, cfg TraceConfig) (out *TraceCost, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for spans: %w", err)
	}
	// A collector would run on another machine; this one only reads.
	sink := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) })}
	go func() { _ = sink.Serve(l) }() // until Close
	defer func() { err = errors.Join(err, sink.Close()) }()
	out = &TraceCost{Sample: cfg.Sample}
	for round := range cfg.Rounds {
		if err := out.round(ctx, &cfg, round, "http://"+l.Addr().String()); err != nil {
			return nil, fmt.Errorf("round %d: %w", round+1, err)
		}
		fmt.Fprintf(cfg.Progress, "round %d: %.0f messages per second without tracing, %.0f with\n", round+1, out.Off.Rates[round], out.On.Rates[round])
	}
	out.judge()
	return out, nil
}

func (t *TraceCost) round(ctx context.Context, cfg *TraceConfig, round int, collector string) (err error) {
	sides := [2]*TraceSide{&t.Off, &t.On}
	environ := [2][]string{
		{"SLUICE_TRACE_MEMORY_MIB=0", "SLUICE_TRACE_ENDPOINT="},
		{"SLUICE_TRACE_ENDPOINT=" + collector, fmt.Sprint("SLUICE_TRACE_SAMPLE=", cfg.Sample)},
	}
	on := 1 - round%2 // each kind is the first in every other round
	sides[1], sides[on] = sides[on], sides[1]
	environ[1], environ[on] = environ[on], environ[1]
	var clusters [2]*devcluster.Cluster
	for i := range clusters {
		setup := cfg.Setup
		if setup.Dir != "" {
			setup.Dir = filepath.Join(setup.Dir, fmt.Sprintf("%d-%d", round+1, i+1))
		}
		c, stop, problem := setup.Cluster(ctx, environ[i]...)
		if problem != nil {
			return problem
		}
		defer func() { err = errors.Join(err, stop()) }()
		clusters[i] = c
	}
	shares, err := loadInTurns(ctx, clusters, bench.Load{Connections: 50, Window: 80, Duration: cfg.Duration, Seed: cfg.Seed})
	if err != nil {
		return err
	}
	for i, s := range sides {
		s.Rates, s.cpu = append(s.Rates, shares[i].rate), s.cpu+shares[i].cpu
		s.tally.Add(shares[i].result)
	}
	var traced bench.Tally
	traced.Add(shares[on].result)
	if ledger := traced.Ledger(ctx, clusters[on]); len(t.Checks) == 0 || !ledger.Passed {
		ledger.Detail = fmt.Sprintf("round %d: %s", round+1, ledger.Detail)
		t.Checks = report.Checks{ledger}
	}
	return t.countSpans(ctx, clusters[on])
}

func (t *TraceCost) countSpans(ctx context.Context, c *devcluster.Cluster) error {
	for _, n := range c.Nodes() {
		v, err := bench.Scrape(ctx, n, `sluice_trace_spans_total{outcome="sent"}`, `sluice_trace_spans_total{outcome="dropped"}`, `sluice_trace_spans_total{outcome="failed"}`)
		if err != nil {
			return err
		}
		t.Spans, t.Lost = t.Spans+v[0], t.Lost+v[1]+v[2]
	}
	return nil
}

// pairedCost is by how many percent b is below a in the mean, and half of the 95 % interval of that.
func pairedCost(a, b []float64) (cost, within float64) {
	n, squares := float64(len(a)), 0.0
	for i := range a {
		d := 100 * math.Log(a[i]/b[i])
		cost, squares = cost+d/n, squares+d*d
	}
	student := 1.96 + 2.4/(n-1) + 8.3/math.Pow(n-1, 3) // Student's t, to 4 %
	return cost, student * math.Sqrt(max(squares-n*cost*cost, 0)/(n-1)/n)
}

func (t *TraceCost) judge() {
	t.Cost, t.Error = pairedCost(t.Off.Rates, t.On.Rates)
	for _, s := range []*TraceSide{&t.Off, &t.On} {
		s.CPU = s.cpu.Seconds() * 1e6 / float64(s.tally.Acked)
	}
	least := 4 * t.Sample * float64(t.On.tally.Acked) // without the flushes, which may still be to come
	t.Checks = append(t.Checks, t.On.tally.Answered(),
		report.Check{Name: "The sampled spans are received", Passed: t.Spans >= 0.9*least, Detail: fmt.Sprintf("%s, and %s lost", report.Number(t.Spans), report.Number(t.Lost))},
		report.Check{
			Name: fmt.Sprintf("Tracing costs at most %d %%", traceCostMax), Passed: t.Cost <= traceCostMax && t.Error <= traceCostMax,
			Detail: fmt.Sprintf("%.1f ± %.1f %%; an error above %d %% is inconclusive: use more --rounds or a quieter machine", t.Cost, t.Error, traceCostMax),
		})
}

// Report is the comparison for people.
func (t *TraceCost) Report() *report.Report {
	r := &report.Report{Title: "Tracing", Checks: t.Checks, Summary: fmt.Sprintf("Two three-node clusters with 4,000 publishes in flight take turns on the machine, %v at a time. "+
		"One has tracing off. The other records every message for sluice trace, and exports spans for %g %% of them.", turnLength, 100*t.Sample)}
	r.Figure(fmt.Sprintf("%.1f ± %.1f %%", t.Cost, t.Error), "throughput loss (95 % confidence interval)")
	r.Figure(fmt.Sprintf("%.1f %%", 100*(t.On.CPU/t.Off.CPU-1)), fmt.Sprintf("more CPU per message: %.2f instead of %.2f us", t.On.CPU, t.Off.CPU))
	table := r.Table("Messages per second", ">round", ">without", ">with")
	for i := range t.Off.Rates {
		table.Row(i+1, t.Off.Rates[i], t.On.Rates[i])
	}
	return r
}
