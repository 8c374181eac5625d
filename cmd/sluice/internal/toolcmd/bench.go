package toolcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
)

// BenchCmd is the command "sluice bench".
type BenchCmd struct {
	Ingest      benchIngestCmd      `cmd:"" help:"Measure throughput, latency, and CPU and log bytes per message on a fresh three-node cluster."`
	Compare     benchCompareCmd     `cmd:"" help:"Compare Sluice, mosquitto, nats-server and any running broker under the same loads."`
	Fleet       benchFleetCmd       `cmd:"" help:"Measure the cost per message for fleets of a thousand to a million devices."`
	Scale       benchScaleCmd       `cmd:"" set:"shards=8" help:"Compare CPU time and network traffic per message on clusters of different sizes."`
	Million     benchMillionCmd     `cmd:"" help:"Run a million devices for ten minutes, then inject faults; measure rate, latency, memory and recovery."`
	Load        benchLoadCmd        `cmd:"" help:"Test an existing cluster with a fleet of gateways, connected and sleeping devices."`
	Failover    benchFailoverCmd    `cmd:"" help:"Repeatedly kill a leader's node and measure the gap in acknowledgements."`
	Outage      benchOutageCmd      `cmd:"" help:"Measure data loss, backlog, memory and catch-up time for a database outage."`
	Lag         benchLagCmd         `cmd:"" help:"Measure sustained throughput, then the lag from acknowledgement to database row at half that rate."`
	Late        benchLateCmd        `cmd:"" help:"Measure the database lag of live rows with and without a one-day backfill."`
	Connections benchConnectionsCmd `cmd:"" help:"Measure a node's connection rate, and the memory and CPU used by idle clients."`
	Storm       benchStormCmd       `cmd:"" help:"Kill a node with many clients; measure reconnection time and the latency of other clients."`
	Probe       benchProbeCmd       `cmd:"" help:"Publish to a running cluster at a steady rate and print per-second latency as JSON."`
	Gateway     benchGatewayCmd     `cmd:"" help:"Measure the acknowledgement gap and recovery time of gateways when a shard leader is killed."`
	Overload    benchOverloadCmd    `cmd:"" help:"Saturate a running cluster with telemetry and print the results as JSON."`
	Priority    benchPriorityCmd    `cmd:"" help:"Compare the latency of commands and bulk messages under telemetry overload."`
	Shadows     benchShadowsCmd     `cmd:"" help:"Measure shadow update and delta latency, and the memory used by a million shadows."`
	Trace       benchTraceCmd       `cmd:"" help:"Measure tracing overhead by alternating the same load between clusters with and without it."`
	Console     benchConsoleCmd     `cmd:"" help:"Measure console page sizes and load times with a million devices."`
	Hold        benchHoldCmd        `cmd:"" help:"Keep idle clients with persistent sessions connected until standard input closes."`
	Elections   benchElectionsCmd   `cmd:"" help:"Count elections while all cores are busy; there should be none."`
	Idle        benchIdleCmd        `cmd:"" help:"Measure the CPU usage of an idle cluster."`
	Jobs        benchJobsCmd        `cmd:"" help:"Measure completion time, CPU and memory of a job for 100,000 simulated devices."`
	Anomalies   benchAnomaliesCmd   `cmd:"" help:"Measure the detector's recall, delay and false alarms on synthetic telemetry with faults."`
	Lasting     benchLastingCmd     `cmd:"" help:"Measure the detection of slow and lasting faults in real recordings, beside two baselines."`
	Labelled    benchLabelledCmd    `cmd:"" help:"Measure anomaly detection on recordings with labelled faults, beside a six-sigma rule."`
	Trained     benchTrainedCmd     `cmd:"" help:"Score the trained detector on the Tennessee Eastman process and on real recordings, beside a baseline."`
	ONNX        benchONNXCmd        `cmd:"" name:"onnx" help:"Compare the outputs of ONNX models with those of onnxruntime."`
	Life        benchLifeCmd        `cmd:"" name:"remaining-life" help:"Measure the error of remaining-life predictions for C-MAPSS on a fresh cluster, beside a baseline."`
	NAB         benchNABCmd         `cmd:"" name:"nab" help:"Score the detector on the Numenta Anomaly Benchmark and compare with published results."`
	Forecast    benchForecastCmd    `cmd:"" help:"Measure forecast accuracy, interval coverage and CPU time beside the seasonal naive method."`
	Plan        benchPlanCmd        `cmd:"" help:"Estimate the nodes, cores, memory, disk, network and cost of a cluster for a fleet."`
}

func atLeast[T cmp.Ordered](flag string, v, lo T) error {
	if v >= lo {
		return nil
	}
	return fmt.Errorf("--%s is %v: use at least %v", flag, v, lo)
}

func shards(n uint32) error { return flagvalue.Within("shards", n, 1, 256) }

type benchIngestCmd struct {
	bench.SteadyConfig
	benchFlags
}

func (c *benchIngestCmd) Run(ctx context.Context) error {
	if c.Snapshots == 0 {
		return runScenario(ctx, c.benchFlags, c.IngestConfig, bench.Ingest, flagvalue.Within("duration", c.Duration, time.Second, 10*time.Minute))
	}
	return runScenario(ctx, c.benchFlags, c.SteadyConfig, bench.RunSteady,
		flagvalue.Within("snapshots", c.Snapshots, 1, 1000), flagvalue.Within("devices", c.Devices, 1, 10_000_000), flagvalue.Within("readings", c.Readings, 1, 1000),
		atLeast("rate", c.Rate, 0), atLeast("snapshot-kib", c.SnapshotKiB, 0), atLeast("longest", c.Longest, time.Minute))
}

type benchFleetCmd struct {
	bench.FleetConfig
	benchFlags
}

func (c *benchFleetCmd) Run(ctx context.Context) (err error) {
	for _, n := range c.Devices {
		err = errors.Join(err, flagvalue.Within("devices", n, 50, 10_000_000))
	}
	return runScenario(ctx, c.benchFlags, c.FleetConfig, bench.RunFleet, err, flagvalue.Within("duration", c.Duration, time.Second, 10*time.Minute), shards(c.Shards))
}

type benchScaleCmd struct {
	bench.ScaleConfig `set:"shards_help=Shards per node."`
	benchFlags
}

func (c *benchScaleCmd) Run(ctx context.Context) (err error) {
	if len(c.Nodes) == 0 {
		err = errors.New("--nodes is empty: use a list such as 3,9")
	}
	for _, n := range c.Nodes {
		err = errors.Join(err, flagvalue.Within("nodes", n, 3, 30))
	}
	return runScenario(ctx, c.benchFlags, c.ScaleConfig, bench.RunScale, err, flagvalue.Within("connections", c.Connections, 1, 15_000), atLeast("rate", c.Rate, 0),
		flagvalue.Within("duration", c.Duration, time.Second, 10*time.Minute), flagvalue.Within("rounds", c.Rounds, 1, 100), flagvalue.Within("shards", c.Shards, 1, 64))
}

type benchFailoverCmd struct {
	bench.FailoverConfig
	benchFlags
}

func (c *benchFailoverCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.FailoverConfig, bench.RunFailover,
		flagvalue.Within("kills", c.Kills, 1, 10_000), shards(c.Shards))
}

type benchGatewayCmd struct {
	bench.GatewayConfig
	benchFlags
}

func (c *benchGatewayCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.GatewayConfig, bench.RunGateways,
		flagvalue.Within("kills", c.Kills, 1, 10_000), flagvalue.Within("devices", c.Devices, 1, 1000), flagvalue.Within("rate", c.Rate, 20, 10_000),
		flagvalue.Within("window", c.Window, 1, 65_535), shards(c.Shards))
}

type benchElectionsCmd struct {
	bench.ElectionsConfig
	benchFlags
}

func (c *benchElectionsCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.ElectionsConfig, bench.RunElections,
		atLeast("duration", c.Duration, time.Second), atLeast("spinners", c.Spinners, 0), shards(c.Shards))
}

type benchIdleCmd struct {
	bench.IdleConfig
	benchFlags
}

func (c *benchIdleCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.IdleConfig, bench.RunIdle,
		atLeast("duration", c.Duration, time.Second), flagvalue.Within("shards", c.Shards, 1, 1024))
}

type benchConnectionsCmd struct {
	bench.ConnectionsConfig
	benchFlags
}

func (c *benchConnectionsCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.ConnectionsConfig, bench.RunConnections,
		flagvalue.Within("clients", c.Clients, 1, bench.ClientsMax), atLeast("watch", c.Watch, time.Second), shards(c.Shards))
}

type benchStormCmd struct {
	bench.StormConfig
	benchFlags
}

func (c *benchStormCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.StormConfig, bench.RunStorm,
		flagvalue.Within("clients", c.Clients, 1, bench.ClientsMax), flagvalue.Within("rate", c.Rate, 1, 1e6), shards(c.Shards))
}

type benchOutageCmd struct {
	bench.OutageConfig
	benchFlags
}

func (c *benchOutageCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.OutageConfig, bench.RunOutage,
		flagvalue.Within("for", c.For, time.Second, 24*time.Hour), flagvalue.Within("steady", c.Steady, time.Second, time.Hour), flagvalue.Within("rate", c.Rate, 50, 100_000), shards(c.Shards))
}

type benchLagCmd struct {
	bench.LagConfig
	benchFlags
}

func (c *benchLagCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.LagConfig, bench.RunLag,
		flagvalue.Within("flat", c.Flat, time.Second, time.Hour), flagvalue.Within("steady", c.Steady, time.Second, time.Hour), shards(c.Shards))
}

type benchLateCmd struct {
	bench.LateConfig
	benchFlags
}

func (c *benchLateCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.benchFlags, c.LateConfig, bench.RunLate,
		flagvalue.Within("rate", c.Rate, 50, 100_000), flagvalue.Within("late-rate", c.LateRate, 32, 1e6), flagvalue.Within("rounds", c.Rounds, 1, 1000),
		flagvalue.Within("phase", c.Phase, time.Second, time.Hour), shards(c.Shards))
}

type benchProbeCmd struct {
	bench.Probe
	connect.MQTTFlags
	benchFlags
}

func (c *benchProbeCmd) Run(ctx context.Context) error {
	login, err := c.MQTTLogin()
	if err != nil {
		return err
	}
	c.Login = bench.Login(login)
	return runScenario(ctx, c.benchFlags, c.Probe, bench.RunProbe,
		flagvalue.Within("rate", c.Rate, 1, 1e6), atLeast("duration", c.Duration, time.Second))
}

func checkOverload(o *bench.Overload) error {
	return errors.Join(flagvalue.Within("connections", o.Connections, 1, 10_000), flagvalue.Within("window", o.Window, 1, 1024),
		flagvalue.Within("subscribers", o.Subscribers, 0, 1000), atLeast("slow", o.Slow, 0), flagvalue.Within("duration", o.Duration, time.Second, time.Hour))
}

type benchOverloadCmd struct {
	bench.Overload
	connect.MQTTFlags
	Addr []string `required:"" help:"MQTT addresses."`
	benchFlags
}

func (c *benchOverloadCmd) Run(ctx context.Context) error {
	login, err := c.MQTTLogin()
	if err != nil {
		return err
	}
	c.Login = bench.Login(login)
	c.Addrs, c.JSON = c.Addr, true
	return runScenario(ctx, c.benchFlags, c.Overload, func(ctx context.Context, o bench.Overload) (*bench.Overloaded, error) {
		return bench.RunOverload(ctx, o, c.Seed)
	}, checkOverload(&c.Overload))
}

type benchPriorityCmd struct {
	bench.PriorityConfig
	benchFlags

	Targets []string `default:"" placeholder:"0s,100ms" help:"Values of mqtt.commit_target to compare, each on a fresh cluster; 0s for no limit."`
	Rounds  int      `default:"1" help:"Number of runs per target."`
}

func (c *benchPriorityCmd) Run(ctx context.Context) error {
	problems := errors.Join(checkOverload(&c.Overload), flagvalue.Within("rate", c.Rate, 1, 1000), shards(c.Shards), atLeast("rounds", c.Rounds, 1))
	if len(c.Targets) == 0 && c.Rounds == 1 {
		return runScenario(ctx, c.benchFlags, c.PriorityConfig, bench.RunPriority, problems)
	}
	if c.Dir != "" {
		return errors.New("--data cannot be combined with --targets or --rounds, which create a cluster per run")
	}
	if len(c.Targets) == 0 {
		c.Targets = []string{""}
	}
	return runScenario(ctx, c.benchFlags, c.PriorityConfig, func(ctx context.Context, cfg bench.PriorityConfig) (bench.Priorities, error) {
		return bench.ComparePriority(ctx, cfg, c.Targets, c.Rounds)
	}, problems)
}

type benchHoldCmd struct{ bench.Holder }

func (c *benchHoldCmd) Run(ctx context.Context) error {
	if err := errors.Join(flagvalue.Within("clients", c.Clients, 1, bench.ClientsMax), flagvalue.Within("source", c.Source, 2, 245)); err != nil {
		return err
	}
	return bench.RunHolder(ctx, c.Holder, os.Stdin, os.Stdout)
}
