// Command sluice-bench runs the benchmarks of single components, for developers. `make bench-tools` builds it, and
// docs/guides/benchmarking.md describes it.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/bench/command"
	"github.com/sluice-iot/sluice/internal/lib/release"
)

// version is set by the linker.
var version = release.Version

var program = command.Program{Name: "sluice-bench", Version: version, Stdout: os.Stdout, Stderr: os.Stderr}

type commands struct {
	Ingest      ingestCmd      `cmd:"" help:"Measure throughput, latency, and CPU and log bytes per message on a fresh three-node cluster."`
	Scale       scaleCmd       `cmd:"" set:"shards=8" help:"Compare CPU time and network traffic per message on clusters of different sizes."`
	Outage      outageCmd      `cmd:"" help:"Measure data loss, backlog, memory and catch-up time for a database outage."`
	Lag         lagCmd         `cmd:"" help:"Measure sustained throughput, then the lag from acknowledgement to database row at half that rate."`
	Late        lateCmd        `cmd:"" help:"Measure the database lag of live rows with and without a one-day backfill."`
	Connections connectionsCmd `cmd:"" help:"Measure a node's connection rate, and the memory and CPU used by idle clients."`
	Storm       stormCmd       `cmd:"" help:"Kill a node with many clients; measure reconnection time and the latency of other clients."`
	Priority    priorityCmd    `cmd:"" help:"Compare the latency of commands and bulk messages under telemetry overload."`
	Shadows     shadowsCmd     `cmd:"" help:"Measure shadow update and delta latency, and the memory used by a million shadows."`
	Trace       traceCmd       `cmd:"" help:"Measure tracing overhead by alternating the same load between clusters with and without it."`
	Console     consoleCmd     `cmd:"" help:"Measure console page sizes and load times with a million devices."`
	Elections   electionsCmd   `cmd:"" help:"Count elections while all cores are busy; there should be none."`
	Jobs        jobsCmd        `cmd:"" help:"Measure completion time, CPU and memory of a job for 100,000 simulated devices."`
	Labelled    labelledCmd    `cmd:"" help:"Measure anomaly detection on recordings with labelled faults, beside a six-sigma rule."`
	Trained     trainedCmd     `cmd:"" help:"Score the trained detector on the Tennessee Eastman process and on real recordings, beside a baseline."`
	Life        lifeCmd        `cmd:"" name:"remaining-life" help:"Measure the error of remaining-life predictions for C-MAPSS on a fresh cluster, beside a baseline."`
	NAB         nabCmd         `cmd:"" name:"nab" help:"Score the detector on the Numenta Anomaly Benchmark and compare with published results."`
	Forecast    forecastCmd    `cmd:"" help:"Measure forecast accuracy, interval coverage and CPU time beside the seasonal naive method."`

	// The scenarios start these as child processes.
	Hold     holdCmd     `cmd:"" hidden:"" help:"Keep idle clients with persistent sessions connected until standard input closes."`
	Overload overloadCmd `cmd:"" hidden:"" help:"Saturate a running cluster with telemetry and print the results as JSON."`
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "sluice-bench:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	parser, err := newParser()
	if err != nil {
		return err
	}
	parsed, err := parser.Parse(args)
	if err != nil {
		return err
	}
	parsed.BindTo(ctx, (*context.Context)(nil))
	return parsed.Run()
}

func newParser() (*kong.Kong, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this executable: %w", err)
	}
	return kong.New(new(commands),
		kong.Name(program.Name),
		kong.Description("Benchmarks of the components of Sluice."),
		kong.Vars{"sluice": filepath.Join(filepath.Dir(self), "sluice")})
}
