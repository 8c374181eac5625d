package bench

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/bench/devcluster"
	"github.com/sluice-iot/sluice/bench/report"
)

// SteadyConfig of the steady scenario.
type SteadyConfig struct {
	IngestConfig
	Snapshots   int           `default:"0" help:"Measure write amplification instead: run one load until every shard has taken this many snapshots after its first."`
	Devices     int           `default:"50" help:"With --snapshots: number of devices, which determines the state size."`
	Readings    int           `default:"1" help:"With --snapshots: messages per publish."`
	Rate        float64       `default:"0" help:"With --snapshots: publishes per second; 0 for no limit."`
	SnapshotKiB int           `name:"snapshot-kib" default:"0" help:"With --snapshots: wal.snapshot_kib of the nodes; 0 for the default."`
	Database    string        `default:"" placeholder:"URL" help:"With --snapshots: postgres:// URL of an empty database instead of the embedded store."`
	Longest     time.Duration `default:"1h" help:"With --snapshots: timeout."`
}

// Steady is what a replica writes for each byte of blocks once its shards take
// snapshots over and over.
type Steady struct {
	Shards        uint32        `json:"shards"`
	Devices       int           `json:"devices"`
	Rounds        []SteadyRound `json:"rounds"`
	All           SteadyRound   `json:"all"`
	SnapshotBytes float64       `json:"bytes_per_snapshot"`

	Checks report.Checks `json:"-"`
}

// SteadyRound is the time in which every shard takes one snapshot on every
// replica, on average. Bytes are those of one replica.
type SteadyRound struct {
	Seconds       float64 `json:"seconds"`
	Messages      float64 `json:"messages"`
	BlockMessages float64 `json:"messages_per_block"`
	BlockBytes    float64 `json:"block_bytes_per_message"`
	LogRatio      float64 `json:"log_over_blocks"`
	SnapshotRatio float64 `json:"snapshots_over_blocks"`
	Amplification float64 `json:"write_amplification"`
}

const (
	steadyConnections = 50
	steadyWindow      = 80
	steadyLook        = time.Second
)

// RunSteady loads a fresh cluster until every shard has taken its snapshots, and
// counts what was written meanwhile.
func RunSteady(ctx context.Context, cfg SteadyConfig) (out *Steady, err error) {
	var environ []string
	if cfg.SnapshotKiB > 0 {
		environ = append(environ, fmt.Sprintf("SLUICE_WAL_SNAPSHOT_KIB=%d", cfg.SnapshotKiB))
	}
	opts := devcluster.Options{Binary: cfg.Binary, Nodes: cfg.Nodes, Shards: cfg.Shards, Database: cfg.Database, Environ: environ}
	fmt.Fprintf(cfg.Progress, "starting %d nodes, %d shards\n", cfg.Nodes, cfg.Shards)
	c, stop, err := freshCluster(ctx, cfg.Dir, opts)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	s := steadyRun{cfg: cfg, cluster: c, began: time.Now()}
	return s.run(ctx)
}

type steadyRun struct {
	cfg     SteadyConfig
	cluster *devcluster.Cluster
	began   time.Time
	acked   atomic.Uint64
}

// steadyMark is what was written up to a moment.
type steadyMark struct {
	observation
	at       time.Time
	messages float64
}

func (s *steadyRun) run(ctx context.Context) (*Steady, error) {
	load, stop := context.WithCancel(ctx)
	defer stop()
	over := make(chan error, 1)
	var tally Tally
	go func() {
		res, err := Run(load, Load{
			Addrs: addrs(s.cluster), Connections: steadyConnections, Window: steadyWindow, Rate: s.cfg.Rate, Readings: s.cfg.Readings,
			Devices: max(1, s.cfg.Devices/steadyConnections), Duration: s.cfg.Longest, Prefix: "steady", Seed: s.cfg.Seed,
			Acked: func(string, uint64) { s.acked.Add(1) },
		})
		tally.Add(res)
		over <- err
	}()
	out, err := s.rounds(ctx, over)
	stop()
	if err == nil {
		err = <-over // nil: it was stopped
		out.Checks = report.Checks{tally.Ledger(ctx, s.cluster)}
	}
	return out, err
}

// rounds waits for the first snapshot of the shards, and measures the others.
func (s *steadyRun) rounds(ctx context.Context, over chan error) (*Steady, error) {
	first, err := s.await(ctx, over, 1)
	if err != nil {
		return nil, err
	}
	out := &Steady{Shards: s.cfg.Shards, Devices: max(1, s.cfg.Devices/steadyConnections) * steadyConnections}
	before := first
	for n := range s.cfg.Snapshots {
		after, err := s.await(ctx, over, float64(n+2))
		if err != nil {
			return nil, err
		}
		out.Rounds = append(out.Rounds, before.until(after, s.cfg.Nodes))
		before = after
	}
	out.All = first.until(before, s.cfg.Nodes)
	out.SnapshotBytes = (before.snapshotBytes - first.snapshotBytes) / max(1, before.snapshots-first.snapshots)
	return out, nil
}

// await waits until the shards have taken so many snapshots each, on average, on
// all nodes together.
func (s *steadyRun) await(ctx context.Context, over chan error, each float64) (m steadyMark, err error) {
	want := each * float64(s.cfg.Shards) * float64(min(s.cfg.Nodes, replicasOfShard))
	tick := time.NewTicker(steadyLook)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return m, ctx.Err()
		case err := <-over:
			over <- err
			if err == nil {
				err = fmt.Errorf("the shards took only %.0f of %.0f snapshots within %v: raise --longest, or lower --snapshot-kib", m.snapshots, want, s.cfg.Longest)
			}
			return m, err
		}
		if m.observation, err = observe(ctx, s.cluster); err != nil {
			return m, err
		}
		m.at, m.messages = time.Now(), float64(s.acked.Load())*float64(max(1, s.cfg.Readings))
		if m.snapshots >= want {
			fmt.Fprintf(s.cfg.Progress, "%4.0f s: %.0f snapshots, %.1f per shard and replica\n", time.Since(s.began).Seconds(), m.snapshots, each)
			return m, nil
		}
	}
}

// replicasOfShard is how many replicas a shard has where there are as many nodes.
const replicasOfShard = 3

// until is what was written between two marks.
func (a *steadyMark) until(b steadyMark, nodes int) SteadyRound {
	r := SteadyRound{Seconds: b.at.Sub(a.at).Seconds(), Messages: b.messages - a.messages}
	blocks := b.blockBytes - a.blockBytes // each is written by every replica, and counted by its origin
	r.BlockBytes, r.BlockMessages = blocks/r.Messages, r.Messages/(b.blocks-a.blocks)
	replicas := float64(min(nodes, replicasOfShard))
	r.LogRatio = (b.logBytes - a.logBytes) / replicas / blocks
	r.SnapshotRatio = (b.snapshotBytes - a.snapshotBytes) / replicas / blocks
	r.Amplification = r.LogRatio + r.SnapshotRatio
	return r
}

// Report is the result for people.
func (o *Steady) Report() *report.Report {
	r := &report.Report{Title: "Bytes written to disk", Checks: o.Checks,
		Summary: fmt.Sprintf("Bytes that a replica writes per byte of encoded messages, while its %d shards with %d devices take snapshots repeatedly.", o.Shards, o.Devices)}
	r.Figure(report.Number(o.All.Amplification), "bytes written per message byte")
	r.Figure(report.Number(o.SnapshotBytes/1024)+" KiB", "per snapshot")
	bars := &report.Bars{Title: "Bytes written per message byte, by snapshot"}
	r.Add(bars)
	t := r.Table("From one snapshot to the next", "snapshot", ">seconds", ">messages/s", ">msg/block", ">blk B/msg", ">log/blocks", ">snaps/blocks", ">together")
	row := func(name string, s SteadyRound) {
		bars.Add("", name, s.Amplification)
		t.Row(name, s.Seconds, s.Messages/s.Seconds, s.BlockMessages, s.BlockBytes, fmt.Sprintf("%.3f", s.LogRatio), fmt.Sprintf("%.3f", s.SnapshotRatio), fmt.Sprintf("%.3f", s.Amplification))
	}
	for i, s := range o.Rounds {
		row(fmt.Sprint(i+2), s)
	}
	row("all", o.All)
	return r
}
