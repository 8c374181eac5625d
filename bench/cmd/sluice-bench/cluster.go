package main

import (
	"context"
	"errors"
	"time"

	"github.com/sluice-iot/sluice/bench/scenarios"
)

type ingestCmd struct {
	scenarios.IngestConfig
	clusterFlags
}

func (c *ingestCmd) Run(ctx context.Context) error {
	return runOnCluster(ctx, c.clusterFlags, c.IngestConfig, scenarios.Ingest, within("duration", c.Duration, time.Second, 10*time.Minute))
}

type scaleCmd struct {
	scenarios.ScaleConfig `set:"shards_help=Shards per node."`
	clusterFlags
}

func (c *scaleCmd) Run(ctx context.Context) (err error) {
	if len(c.Nodes) == 0 {
		err = errors.New("--nodes is empty: use a list such as 3,9")
	}
	for _, n := range c.Nodes {
		err = errors.Join(err, within("nodes", n, 3, 30))
	}
	return runOnCluster(ctx, c.clusterFlags, c.ScaleConfig, scenarios.RunScale, err, within("connections", c.Connections, 1, 15_000), atLeast("rate", c.Rate, 0),
		within("duration", c.Duration, time.Second, 10*time.Minute), within("rounds", c.Rounds, 1, 100), within("shards", c.Shards, 1, 64))
}

type electionsCmd struct {
	scenarios.ElectionsConfig
	clusterFlags
}

func (c *electionsCmd) Run(ctx context.Context) error {
	return runOnCluster(ctx, c.clusterFlags, c.ElectionsConfig, scenarios.RunElections,
		atLeast("duration", c.Duration, time.Second), atLeast("spinners", c.Spinners, 0), shards(c.Shards))
}

type connectionsCmd struct {
	scenarios.ConnectionsConfig
	clusterFlags
}

func (c *connectionsCmd) Run(ctx context.Context) error {
	return runOnCluster(ctx, c.clusterFlags, c.ConnectionsConfig, scenarios.RunConnections,
		within("clients", c.Clients, 1, scenarios.ClientsMax), atLeast("watch", c.Watch, time.Second), shards(c.Shards))
}

type stormCmd struct {
	scenarios.StormConfig
	clusterFlags
}

func (c *stormCmd) Run(ctx context.Context) error {
	return runOnCluster(ctx, c.clusterFlags, c.StormConfig, scenarios.RunStorm,
		within("clients", c.Clients, 1, scenarios.ClientsMax), within("rate", c.Rate, 1, 1e6), shards(c.Shards))
}

type outageCmd struct {
	scenarios.OutageConfig
	clusterFlags
}

func (c *outageCmd) Run(ctx context.Context) error {
	return runOnCluster(ctx, c.clusterFlags, c.OutageConfig, scenarios.RunOutage,
		within("for", c.For, time.Second, 24*time.Hour), within("steady", c.Steady, time.Second, time.Hour), within("rate", c.Rate, 50, 100_000), shards(c.Shards))
}

type lagCmd struct {
	scenarios.LagConfig
	clusterFlags
}

func (c *lagCmd) Run(ctx context.Context) error {
	return runOnCluster(ctx, c.clusterFlags, c.LagConfig, scenarios.RunLag,
		within("flat", c.Flat, time.Second, time.Hour), within("steady", c.Steady, time.Second, time.Hour), shards(c.Shards))
}

type lateCmd struct {
	scenarios.LateConfig
	clusterFlags
}

func (c *lateCmd) Run(ctx context.Context) error {
	return runOnCluster(ctx, c.clusterFlags, c.LateConfig, scenarios.RunLate,
		within("rate", c.Rate, 50, 100_000), within("late-rate", c.LateRate, 32, 1e6), within("rounds", c.Rounds, 1, 1000),
		within("phase", c.Phase, time.Second, time.Hour), shards(c.Shards))
}

type priorityCmd struct {
	scenarios.PriorityConfig
	clusterFlags

	Targets []string `default:"" placeholder:"0s,100ms" help:"Values of mqtt.commit_target to compare, each on a fresh cluster; 0s for no limit."`
	Rounds  int      `default:"1" help:"Number of runs per target."`
}

func (c *priorityCmd) Run(ctx context.Context) error {
	problems := errors.Join(checkOverload(&c.Overload), within("rate", c.Rate, 1, 1000), shards(c.Shards), atLeast("rounds", c.Rounds, 1))
	if len(c.Targets) == 0 && c.Rounds == 1 {
		return runOnCluster(ctx, c.clusterFlags, c.PriorityConfig, scenarios.RunPriority, problems)
	}
	if c.Dir != "" {
		return errors.New("--data cannot be combined with --targets or --rounds, which create a cluster per run")
	}
	if len(c.Targets) == 0 {
		c.Targets = []string{""}
	}
	return runOnCluster(ctx, c.clusterFlags, c.PriorityConfig, func(ctx context.Context, cfg scenarios.PriorityConfig) (scenarios.Priorities, error) {
		return scenarios.ComparePriority(ctx, cfg, c.Targets, c.Rounds)
	}, problems)
}

func checkOverload(o *scenarios.Overload) error {
	return errors.Join(within("connections", o.Connections, 1, 10_000), within("window", o.Window, 1, 1024),
		within("subscribers", o.Subscribers, 0, 1000), atLeast("slow", o.Slow, 0), within("duration", o.Duration, time.Second, time.Hour))
}

type consoleCmd struct {
	scenarios.ConsoleConfig
	clusterFlags
}

func (c *consoleCmd) Run(ctx context.Context) error {
	return runOnCluster(ctx, c.clusterFlags, c.ConsoleConfig, scenarios.RunConsole, within("devices", c.Devices, 10, 9_999_999), within("nodes", c.Nodes, 1, 9),
		within("visits", c.Visits, 1, 10_000), shards(c.Shards))
}

type jobsCmd struct {
	scenarios.JobsConfig
	clusterFlags
}

func (c *jobsCmd) Run(ctx context.Context) error {
	return runOnCluster(ctx, c.clusterFlags, c.JobsConfig, scenarios.RunJobs, within("devices", c.Devices, 1, 2_000_000), within("connections", c.Connections, 1, 150_000),
		within("devices per connection (--devices / --connections)", c.Devices/max(1, c.Connections), 0, 4000), shards(c.Shards))
}

type shadowsCmd struct {
	scenarios.ShadowsConfig
	clusterFlags
}

func (c *shadowsCmd) Run(ctx context.Context) error {
	return runOnCluster(ctx, c.clusterFlags, c.ShadowsConfig, scenarios.RunShadows, within("devices", c.Devices, 1, 5000), within("rate", c.Rate, 1, 100_000),
		within("duration", c.Duration, time.Second, time.Hour), within("fill", c.Fill, 0, 10_000_000), shards(c.Shards))
}

type traceCmd struct {
	scenarios.TraceConfig
	clusterFlags
}

func (c *traceCmd) Run(ctx context.Context) error {
	return runOnCluster(ctx, c.clusterFlags, c.TraceConfig, scenarios.RunTrace, within("rounds", c.Rounds, 2, 1000),
		within("duration", c.Duration, time.Second, 10*time.Minute), within("sample", c.Sample, 0, 1), shards(c.Shards))
}
