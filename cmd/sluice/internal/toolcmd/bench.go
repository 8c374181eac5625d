package toolcmd

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/command"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
)

// BenchCmd is the command "sluice bench".
type BenchCmd struct {
	Compare  benchCompareCmd  `cmd:"" help:"Compare Sluice, mosquitto, nats-server and any running broker under the same loads."`
	Million  benchMillionCmd  `cmd:"" help:"Run a million devices for ten minutes, then inject faults; measure rate, latency, memory and recovery."`
	Load     benchLoadCmd     `cmd:"" help:"Test an existing cluster with a fleet of gateways, connected and sleeping devices."`
	Failover benchFailoverCmd `cmd:"" help:"Repeatedly kill a leader's node and measure the gap in acknowledgements."`
	Probe    benchProbeCmd    `cmd:"" help:"Publish to a running cluster at a steady rate and print per-second latency as JSON."`
	Plan     benchPlanCmd     `cmd:"" help:"Estimate the nodes, cores, memory, disk, network and cost of a cluster for a fleet."`
}

func atLeast[T cmp.Ordered](flag string, v, lo T) error {
	if v >= lo {
		return nil
	}
	return fmt.Errorf("--%s is %v: use at least %v", flag, v, lo)
}

type benchFailoverCmd struct {
	bench.FailoverConfig
	command.Flags
}

func (c *benchFailoverCmd) Run(ctx context.Context) error {
	return runScenario(ctx, c.Flags, c.FailoverConfig, bench.RunFailover,
		flagvalue.Within("kills", c.Kills, 1, 10_000), flagvalue.Within("shards", c.Shards, 1, 256))
}

type benchProbeCmd struct {
	bench.Probe
	connect.MQTTFlags
	command.Flags
}

func (c *benchProbeCmd) Run(ctx context.Context) error {
	login, err := c.MQTTLogin()
	if err != nil {
		return err
	}
	c.Login = bench.Login(login)
	return runScenario(ctx, c.Flags, c.Probe, bench.RunProbe,
		flagvalue.Within("rate", c.Rate, 1, 1e6), atLeast("duration", c.Duration, time.Second))
}
