package scenarios

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// IngestConfig of the ingest scenario.
type IngestConfig struct {
	Duration time.Duration `default:"10s" help:"Duration of each load."`
	Nodes    int           `default:"3" help:"Number of node processes."`
	bench.Setup
}

// Measures are those of all loads.
type Measures []Measure

// Measure is one load and what it cost.
type Measure struct {
	Name            string             `json:"name"`
	Connections     int                `json:"connections"`
	Window          int                `json:"window"`
	Offered         float64            `json:"offered_per_second,omitempty"`
	Rate            float64            `json:"acknowledged_per_second"`
	P50             float64            `json:"p50_ms"`
	P99             float64            `json:"p99_ms"`
	CPU             float64            `json:"cpu_us_per_message"` // all nodes together
	LogBytes        float64            `json:"log_bytes_per_message_per_replica"`
	SnapshotBytes   float64            `json:"snapshot_bytes_per_message_per_replica"`
	BlockBytes      float64            `json:"block_bytes_per_message"`
	BlockMessages   float64            `json:"messages_per_block"`
	Stages          map[string]float64 `json:"cpu_share_by_stage,omitempty"`
	ReadingsPerSec  float64            `json:"readings_per_second"`
	ReadingsPerPubl int                `json:"messages_per_publish"`

	Checks report.Checks `json:"-"` // of all loads, in the last one

	results []*bench.Result // of its warm-up and itself
}

// load of the scenario; every message has four readings.
type ingestLoad struct {
	name                                   string
	connections, window, readings, devices int
	rate                                   float64
	profile                                bool
}

var ingestLoads = []ingestLoad{
	{name: "latency at 2,000/s", connections: 50, window: 64, rate: 2000},
	{name: "50 x 16", connections: 50, window: 16, profile: true},
	{name: "4,000 in flight", connections: 50, window: 80, profile: true},
	{name: "gateways, arrays of 50", connections: 24, window: 16, readings: 50},
}

// Ingest runs the scenario: a fresh three-node cluster with the embedded store,
// loads one after the other, each on devices of its own.
func Ingest(ctx context.Context, cfg IngestConfig) (out Measures, err error) {
	opts := devcluster.Options{Binary: cfg.Binary, Nodes: cfg.Nodes, Shards: cfg.Shards, Debug: true}
	fmt.Fprintf(cfg.Progress, "starting %d nodes, %d shards\n", cfg.Nodes, cfg.Shards)
	c, stop, err := bench.FreshCluster(ctx, cfg.Dir, opts)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	var results []*bench.Result
	for i, l := range ingestLoads {
		fmt.Fprintf(cfg.Progress, "%s ...\n", l.name)
		m, err := cfg.measure(ctx, c, l, fmt.Sprintf("b%d", i))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", l.name, err)
		}
		out, results = append(out, *m), append(results, m.results...)
	}
	fmt.Fprintln(cfg.Progress, "reading back ...")
	out[len(out)-1].Checks = bench.JudgeRuns(ctx, c, results...)
	return out, nil
}

const warmUp = 2 * time.Second

func (cfg *IngestConfig) measure(ctx context.Context, c *devcluster.Cluster, l ingestLoad, prefix string) (*Measure, error) {
	load := bench.Load{
		Addrs: bench.MQTTAddrs(c), Connections: l.connections, Window: l.window, Rate: l.rate,
		Readings: max(l.readings, 1), Devices: l.devices, Duration: warmUp, Prefix: prefix + "w", Seed: cfg.Seed,
	}
	warm, err := bench.Run(ctx, load)
	if err != nil {
		return nil, fmt.Errorf("warm up: %w", err)
	}
	load.Duration, load.Prefix = cfg.Duration, prefix
	before, err := bench.Observe(ctx, c)
	if err != nil {
		return nil, err
	}
	var prof chan bench.Profiled
	if l.profile {
		prof = bench.ProfileAll(ctx, c, cfg.Duration)
	}
	res, err := bench.Run(ctx, load)
	if err != nil {
		return nil, err
	}
	after, err := bench.Observe(ctx, c)
	if err != nil {
		return nil, err
	}
	m := &Measure{
		Name: l.name, Connections: l.connections, Window: l.window, Offered: l.rate, Rate: res.Rate(), ReadingsPerPubl: load.Readings,
		P50: bench.Quantile(res.Latency, 50), P99: bench.Quantile(res.Latency, 99), results: []*bench.Result{warm, res},
	}
	messages := float64(res.Acked) * float64(load.Readings)
	m.ReadingsPerSec = m.Rate * float64(load.Readings) * bench.ReadingsPerMessage
	m.CPU = (after.CPU - before.CPU).Seconds() * 1e6 / messages
	m.LogBytes = (after.LogBytes - before.LogBytes) / messages / float64(len(c.Nodes()))
	m.SnapshotBytes = (after.SnapshotBytes - before.SnapshotBytes) / messages / float64(len(c.Nodes()))
	m.BlockBytes = (after.BlockBytes - before.BlockBytes) / messages
	m.BlockMessages = messages / (after.Blocks - before.Blocks)
	if prof != nil {
		p := <-prof
		if p.Err != nil {
			return nil, p.Err
		}
		m.Stages = p.Stages
	}
	return m, nil
}

// Report is the measures for people.
func (ms Measures) Report() *report.Report {
	r := &report.Report{Title: "Ingest", Summary: "Throughput, latency of durable acknowledgements, and resource usage of a fresh cluster. Each message has four readings."}
	rates, cpu := &report.Bars{Title: "Readings per second"}, &report.Bars{Title: "CPU time per message, all nodes", Unit: "us"}
	r.Add(rates, cpu)
	t := r.Table("Loads", "load", ">conns", ">window", ">acked/s", ">p50 ms", ">p99 ms", ">us/msg", ">log B/msg", ">snap B/msg", ">blk B/msg", ">msg/block")
	stages := r.Table("CPU of all nodes by stage, us per message", "stage")
	for _, s := range bench.StageOrder {
		stages.Row(s)
	}
	for _, m := range ms {
		r.Checks = append(r.Checks, m.Checks...)
		t.Row(m.Name, m.Connections, m.Window, m.Rate, m.P50, m.P99, m.CPU, m.LogBytes, m.SnapshotBytes, m.BlockBytes, m.BlockMessages)
		rates.Add("", m.Name, m.ReadingsPerSec)
		cpu.Add("", m.Name, m.CPU)
		if m.Offered > 0 {
			r.Figure(bench.FormatMillis(m.P99), "p99 acknowledgement latency at "+report.Number(m.Offered)+" messages per second")
		} else {
			r.Figure(report.Number(m.Rate*float64(m.ReadingsPerPubl)), "messages per second: "+m.Name)
		}
		if len(m.Stages) > 0 {
			stages.Columns = append(stages.Columns, ">"+m.Name, ">%")
			for i, s := range bench.StageOrder {
				stages.Rows[i] = append(stages.Rows[i], report.Number(m.Stages[s]*m.CPU), report.Number(100*m.Stages[s]))
			}
		}
	}
	return r
}
