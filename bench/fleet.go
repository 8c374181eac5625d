package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/bench/devcluster"
	"github.com/sluice-iot/sluice/bench/report"
)

// FleetConfig of the scenario of growing fleets.
type FleetConfig struct {
	Devices  []int         `default:"1000,100000" placeholder:"N,..." help:"Fleet sizes, each on a fresh cluster. A million devices need 12 GiB of memory."`
	Duration time.Duration `default:"10s" help:"Duration of the measured load, after each device's first messages."`
	Setup
}

// Fleets are the measures of each size.
type Fleets []Fleet

// Fleet is what a message costs among so many devices.
type Fleet struct {
	Devices int                `json:"devices"`
	Rate    float64            `json:"acknowledged_per_second"`
	CPU     float64            `json:"cpu_us_per_message"`          // all nodes together
	Path    float64            `json:"ack_path_cpu_us_per_message"` // of it until the acknowledgement
	Block   float64            `json:"messages_per_block"`
	Memory  float64            `json:"resident_mib_per_node"`
	Stages  map[string]float64 `json:"cpu_share_by_stage"`

	Checks report.Checks `json:"-"`
}

const (
	fleetConnections = 50
	fleetWindow      = 80
	fleetSeen        = 3                // messages of each device before anything is measured
	fleetPatience    = 30 * time.Minute // for these
)

// RunFleet sends messages of every device in turn, so that nothing of a device is in
// a cache when its next message comes, and measures when all of them are known.
func RunFleet(ctx context.Context, cfg FleetConfig) (out Fleets, err error) {
	for _, size := range cfg.Devices {
		f, err := cfg.measure(ctx, size)
		if err != nil {
			return nil, fmt.Errorf("%d devices: %w", size, err)
		}
		out = append(out, *f)
	}
	return out, nil
}

func (cfg *FleetConfig) measure(ctx context.Context, size int) (f *Fleet, err error) {
	fmt.Fprintf(cfg.Progress, "%d devices: starting a cluster\n", size)
	c, stop, err := cfg.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()

	load := Load{
		Addrs: addrs(c), Connections: min(fleetConnections, size), Window: fleetWindow,
		Devices: max(size/fleetConnections, 1), Prefix: "fleet", Duration: fleetPatience, Seed: cfg.Seed,
	}
	load.Most = uint64(fleetSeen * load.Devices)
	first, err := Run(ctx, load)
	if err != nil {
		return nil, fmt.Errorf("first messages: %w", err)
	}
	// Each device goes on where it has stopped: a clock that stands still is that of a repeat.
	from := Epoch.Add(time.Duration(load.Most) * time.Millisecond)
	load.At = func(seq uint64) time.Time { return from.Add(time.Duration(seq) * time.Millisecond) }
	load.Most, load.Duration = 0, cfg.Duration
	return measureFleet(ctx, c, size, load, first)
}

func measureFleet(ctx context.Context, c *devcluster.Cluster, size int, load Load, first *Result) (*Fleet, error) {
	before, err := observe(ctx, c)
	if err != nil {
		return nil, err
	}
	prof := profileAll(ctx, c, load.Duration)
	res, err := Run(ctx, load)
	if err != nil {
		return nil, err
	}
	after, err := observe(ctx, c)
	if err != nil {
		return nil, err
	}
	p := <-prof
	if p.err != nil {
		return nil, p.err
	}
	f := &Fleet{Devices: size, Rate: res.Rate(), CPU: (after.cpu - before.cpu).Seconds() * 1e6 / float64(res.Acked), Stages: p.stages}
	f.Path = f.CPU * (1 - f.Stages[stageFlush]) // a flush of some seconds' rows is in it, or is not
	f.Block = float64(res.Acked) / (after.blocks - before.blocks)
	for _, n := range c.Nodes() {
		bytes, err := n.Memory()
		if err != nil {
			return nil, err
		}
		f.Memory += float64(bytes) / (1 << 20) / float64(len(c.Nodes()))
	}
	var t Tally
	t.Add(first)
	t.Add(res)
	f.Checks = report.Checks{t.Answered(), t.Ledger(ctx, c)}
	return f, nil
}

// Report is the measures for people.
func (fs Fleets) Report() *report.Report {
	r := &report.Report{Title: "Growing fleets", Summary: "Cost per message as the fleet grows: a fresh cluster for each size, at full load, with devices publishing in turn."}
	cpu, memory := &report.Bars{Title: "CPU time per message until acknowledgement, all nodes", Unit: "us"}, &report.Bars{Title: "Memory per node", Unit: "MiB"}
	r.Add(cpu, memory)
	t := r.Table("Fleets", ">devices", ">acked/s", ">us/msg", ">ack path", ">times", ">msg/block", ">MiB/node", ">us apply", ">us detectors", ">us runtime")
	for _, f := range fs {
		name := report.Count(f.Devices) + " devices"
		r.Checks = append(r.Checks, f.Checks.Of(name)...)
		r.Figure(report.Number(f.Rate), "messages per second from "+name)
		cpu.Add("", name, f.Path)
		memory.Add("", name, f.Memory)
		t.Row(f.Devices, f.Rate, f.CPU, f.Path, f.Path/fs[0].Path, f.Block, f.Memory,
			f.CPU*f.Stages["apply (dedup, state)"], f.CPU*f.Stages["detectors"], f.CPU*f.Stages["runtime (GC, scheduler)"])
	}
	return r
}
