package scenarios

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// ScaleConfig configures the scale scenario: the same directly connected devices on clusters of different sizes.
// Setup.Shards counts per node.
type ScaleConfig struct {
	Nodes         []int         `default:"3,9" placeholder:"N,..." help:"Cluster sizes to compare."`
	Connections   int           `default:"3000" help:"Number of devices, each with its own connection and one message in flight."`
	Rate          float64       `default:"0" help:"Messages per second; 0 for no limit."`
	Duration      time.Duration `default:"2m" help:"Duration of each load; nodes flush once a minute."`
	Rounds        int           `default:"3" help:"Runs per cluster size. Sizes alternate, and the run with the median CPU time is reported."`
	LatencyBudget time.Duration `help:"wal.latency_budget of the nodes."`
	bench.Setup
}

// ScaleResult has one run for each cluster size, and the checks of all runs.
type ScaleResult struct {
	Sizes  []ScaleRun    `json:"sizes"`
	Checks report.Checks `json:"-"`
}

// ScaleRun is the cost of the load on one cluster. Network bytes exclude TCP/IP headers.
type ScaleRun struct {
	Nodes          int                `json:"nodes"`
	Shards         uint32             `json:"shards"`
	Rate           float64            `json:"acknowledged_per_second"`
	P50            float64            `json:"p50_ms"`
	P99            float64            `json:"p99_ms"`
	CPU            float64            `json:"cpu_us_per_message"` // of all nodes
	NodeBytes      float64            `json:"bytes_between_nodes_per_message"`
	CrossZoneBytes float64            `json:"bytes_between_zones_per_message"`
	Writes         float64            `json:"network_writes_per_message"`
	BlockMessages  float64            `json:"messages_per_block"`
	EntryMessages  float64            `json:"messages_per_entry"`
	Syncs          float64            `json:"syncs_per_message"`
	DiskBytes      float64            `json:"disk_bytes_per_message"`       // written to the block device, by any process; 0 if unknown
	Flushed        float64            `json:"share_flushed"`                // of the acknowledged messages, when the load ends
	IdleCores      float64            `json:"idle_cores"`                   // of all nodes, before the clients connect
	Cores          float64            `json:"cores"`                        // of all nodes, under load
	RoundsCPU      []float64          `json:"cpu_us_per_message_of_rounds"` // ascending
	Stages         map[string]float64 `json:"cpu_share_by_stage"`
}

// RunScale runs the scenario.
func RunScale(ctx context.Context, cfg ScaleConfig) (*ScaleResult, error) {
	res, runs := &ScaleResult{}, make([][]ScaleRun, len(cfg.Nodes))
	for round := range cfg.Rounds {
		for i, nodes := range cfg.Nodes {
			name := fmt.Sprintf("round %d, %d nodes", round+1, nodes)
			dir := cfg.Dir
			if dir != "" {
				dir = filepath.Join(dir, "run-"+strconv.Itoa(round*len(cfg.Nodes)+i+1))
			}
			run, checks, err := cfg.run(ctx, nodes, dir)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			fmt.Fprintf(cfg.Progress, "%s: %.0f messages/s, %.0f us of CPU each\n", name, run.Rate, run.CPU)
			for _, check := range checks {
				check.Name += " (" + name + ")"
				res.Checks = append(res.Checks, check)
			}
			runs[i] = append(runs[i], run)
		}
	}
	for _, rounds := range runs {
		slices.SortFunc(rounds, func(a, b ScaleRun) int { return cmp.Compare(a.CPU, b.CPU) })
		median := rounds[len(rounds)/2]
		for _, run := range rounds {
			median.RoundsCPU = append(median.RoundsCPU, run.CPU)
		}
		res.Sizes = append(res.Sizes, median)
	}
	return res, nil
}

func (cfg *ScaleConfig) run(ctx context.Context, nodes int, dir string) (run ScaleRun, checks report.Checks, err error) {
	run = ScaleRun{Nodes: nodes, Shards: cfg.Shards * uint32(nodes)}
	environ := []string{"SLUICE_WAL_SEGMENT_MIB=8"} // all nodes preallocate their segments on one disk
	if cfg.LatencyBudget > 0 {
		environ = append(environ, "SLUICE_WAL_LATENCY_BUDGET="+cfg.LatencyBudget.String())
	}
	c, stop, err := bench.FreshCluster(ctx, dir, devcluster.Options{Binary: cfg.Binary, Nodes: nodes, Shards: run.Shards, Debug: true, Environ: environ})
	if err != nil {
		return run, nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if run.IdleCores, err = coresUsed(ctx, c, min(cfg.Duration, scaleIdle)); err != nil {
		return run, nil, err
	}
	var acked atomic.Uint64
	res, err := bench.Run(ctx, bench.Load{
		Addrs: bench.MQTTAddrs(c), Connections: cfg.Connections, Window: 1, Rate: cfg.Rate, Duration: scaleWarmUp + cfg.Duration, Seed: cfg.Seed,
		Acked:  func(string, uint64) { acked.Add(1) },
		Around: func(publish func()) error { return run.measure(ctx, c, publish, &acked, cfg.Duration, dir) },
	})
	if err != nil {
		return run, nil, err
	}
	run.P50, run.P99 = bench.Quantile(res.Latency, 50), bench.Quantile(res.Latency, 99)
	var tally bench.Tally
	tally.Add(res)
	res.AckedByConnection = res.AckedByConnection[:min(len(res.AckedByConnection), scaleSample)]
	return run, report.Checks{tally.Answered(), tally.Ledger(ctx, c), bench.ReadBack(ctx, c, []*bench.Result{res})}, nil
}

const (
	scaleWarmUp     = 4 * time.Second // until the nodes know all leaders, and their batch delays have settled
	scaleIdle       = 2 * time.Second // four rounds of heartbeats
	scaleFlushedMin = 0.5             // a run that has flushed a smaller share is reported as too short
	scaleSample     = 200             // devices that are read back; the ledger covers all
)

// measure runs the load. CPU time and rate exclude the warm-up and the scrapes; the counters cover the whole load.
func (run *ScaleRun) measure(ctx context.Context, c *devcluster.Cluster, publish func(), acked *atomic.Uint64, d time.Duration, dir string) error {
	var before, after bench.Counters
	if err := before.Read(ctx, c); err != nil {
		return err
	}
	var cost *bench.Cost
	var running errgroup.Group
	running.Go(func() (err error) {
		cost, err = bench.MeasureCost(ctx, c, scaleWarmUp+d+time.Second, dir)
		return err
	})
	running.Go(func() error {
		slept := retry.Sleep(ctx, scaleWarmUp)
		from, fromErr := clusterCPU(c)
		began, first := time.Now(), acked.Load()
		slept = cmp.Or(slept, retry.Sleep(ctx, d))
		to, toErr := clusterCPU(c)
		messages := float64(max(acked.Load()-first, 1))
		run.Rate, run.CPU = messages/time.Since(began).Seconds(), (to-from).Seconds()*1e6/messages
		run.Cores = run.Rate * run.CPU / 1e6
		ledger, ledgerErr := bench.LedgerOf(ctx, c)
		run.Flushed = float64(ledger.Flushed) / float64(max(ledger.Applied, 1))
		return cmp.Or(slept, fromErr, toErr, ledgerErr)
	})
	publish()
	if err := errors.Join(after.Read(ctx, c), running.Wait()); err != nil {
		return err
	}
	run.fill(float64(max(acked.Load(), 1)), &before, &after, cost.Stages)
	return nil
}

// coresUsed measures the CPU use of all nodes for d.
func coresUsed(ctx context.Context, c *devcluster.Cluster, d time.Duration) (float64, error) {
	from, fromErr := clusterCPU(c)
	began := time.Now()
	slept := retry.Sleep(ctx, d)
	to, toErr := clusterCPU(c)
	return (to - from).Seconds() / time.Since(began).Seconds(), cmp.Or(fromErr, slept, toErr)
}

func clusterCPU(c *devcluster.Cluster) (total time.Duration, err error) {
	for _, n := range c.Nodes() {
		cpu, err := bench.CPUOf(n.PID)
		if err != nil {
			return 0, err
		}
		total += cpu
	}
	return total, nil
}

func (run *ScaleRun) fill(messages float64, before, after *bench.Counters, stages []bench.StageShare) {
	run.NodeBytes = (after.Bytes - before.Bytes) / messages
	run.CrossZoneBytes = (after.CrossZone - before.CrossZone) / messages
	run.Writes = (after.Writes - before.Writes) / messages
	run.Syncs = (after.Syncs - before.Syncs) / messages
	run.DiskBytes = (after.Disk - before.Disk) / messages
	run.BlockMessages = messages / max(after.Blocks-before.Blocks, 1)
	run.EntryMessages = messages / max(after.Entries-before.Entries, 1)
	run.Stages = map[string]float64{}
	for _, s := range stages {
		run.Stages[s.Name] = s.Share
	}
}

// Report formats the result.
func (res *ScaleResult) Report() *report.Report {
	r := &report.Report{
		Title: "Scale", Checks: res.Checks,
		Summary: "Cost per message of directly connected devices as the cluster grows. Network bytes exclude TCP/IP headers.",
	}
	cpu := &report.Bars{Title: "CPU time per message, all nodes", Unit: "us"}
	r.Add(cpu)
	sizes := r.Table("Clusters", ">nodes", ">shards", ">acked/s", ">p50 ms", ">p99 ms", ">us/msg", ">B/msg", ">cross-zone B/msg", ">writes/msg", ">msg/block", ">msg/entry")
	res.conditions(r)
	stages := r.Table("CPU of all nodes by stage, us per message", "stage")
	for _, stage := range bench.StageOrder {
		stages.Row(stage)
	}
	for _, s := range res.Sizes {
		name := fmt.Sprintf("%d nodes", s.Nodes)
		cpu.Add("", name, s.CPU)
		sizes.Row(s.Nodes, int(s.Shards), s.Rate, s.P50, s.P99, s.CPU, s.NodeBytes, s.CrossZoneBytes, s.Writes, s.BlockMessages, s.EntryMessages)
		stages.Columns = append(stages.Columns, ">"+name)
		for i, stage := range bench.StageOrder {
			stages.Rows[i] = append(stages.Rows[i], report.Number(s.Stages[stage]*s.CPU))
		}
	}
	first, last := res.Sizes[0], res.Sizes[len(res.Sizes)-1]
	if len(res.Sizes) > 1 {
		r.Figure(report.Number(last.CPU/first.CPU), fmt.Sprintf("CPU per message on %d nodes relative to %d", last.Nodes, first.Nodes))
	}
	r.Figure(report.Number(last.CrossZoneBytes), fmt.Sprintf("bytes between zones per message on %d nodes", last.Nodes))
	return r
}

// conditions reports the figures on which the ratio between sizes depends.
func (res *ScaleResult) conditions(r *report.Report) {
	t := r.Table("Conditions", ">nodes", ">cores", ">idle cores", ">syncs/msg", ">% flushed", "us/msg of all rounds")
	t.Note = "Batches grow when nodes are short of CPU. Use --rate to compare the sizes under the same load."
	for _, s := range res.Sizes {
		var rounds []string
		for _, cpu := range s.RoundsCPU {
			rounds = append(rounds, report.Number(cpu))
		}
		t.Row(s.Nodes, s.Cores, s.IdleCores, s.Syncs, 100*s.Flushed, strings.Join(rounds, ", "))
	}
	if slices.ContainsFunc(res.Sizes, func(s ScaleRun) bool { return s.Flushed < scaleFlushedMin }) {
		r.Summary += " Most messages were not flushed during the load, so the cost is understated: use a longer --duration."
	}
}
