// Command query measures the cost of queries. `make bench-query` runs it. It has these parts:
//
//   - year and fleet compare the CPU time of the same queries in Sluice, VictoriaMetrics and DuckDB, on a year of 150
//     devices and on an hour of 100,000.
//   - scaling compares Sluice's CPU time on the fleet with that on a tenth of it.
//   - dashboard measures the memory that the demo dashboard needs with a million devices.
//   - latency measures PUBACK at half the sustainable rate, with and without ten open dashboards.
//   - trucks compares the CPU time of ingesting line protocol in Sluice and VictoriaMetrics.
//
// Readings are loaded in order of time, and the data directories are kept for later runs. The systems take turns in each
// round, and the report shows medians. All answers to a query must agree. Result caches are disabled, and files are in the
// page cache.
//
// A server is charged with its own CPU time, including the encoding of the response. A command is charged with its own
// time and that of its server. DuckDB's start-up time is subtracted.
//
// The exit code is 1 if a query fails, answers differ, the CPU time grows faster than the fleet, or a dashboard needs too much
// memory. Other figures are only reported.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"
)

type options struct {
	dir, sluice, victoria, duckdb string
	parts, profile                string
	only                          regexp.Regexp
	rounds, devices, nodes, port  int
	reports                       int
	alone, prepare                bool
	duration                      time.Duration
}

var parts = map[string]func(context.Context, *options) error{
	"year":      compareYear,
	"fleet":     compareFleet,
	"scaling":   measureScaling,
	"dashboard": measureDashboard,
	"latency":   measureLatency,
	"trucks":    compareTrucks,
}

func main() {
	var opt options
	flag.StringVar(&opt.parts, "parts", "year,fleet,scaling", "comma-separated list of year, fleet, scaling, dashboard, latency and trucks")
	flag.TextVar(&opt.only, "only", regexp.MustCompile(""), "run the cases or panels that match this regular expression")
	flag.IntVar(&opt.rounds, "rounds", 3, "measurements per case and system")
	flag.IntVar(&opt.devices, "devices", 0, "size of the fleet (default 100000, and 1000000 for dashboard)")
	flag.IntVar(&opt.nodes, "nodes", 1, "number of nodes for dashboard and latency")
	flag.IntVar(&opt.reports, "reports", 360, "number of reports per truck, ten seconds apart")
	flag.DurationVar(&opt.duration, "duration", time.Minute, "length of one measurement of latency")
	flag.BoolVar(&opt.alone, "alone", false, "leave out VictoriaMetrics and DuckDB")
	flag.BoolVar(&opt.prepare, "prepare", false, "load the data sets without measuring")
	flag.StringVar(&opt.profile, "profile", "", "repeat the last case and write a CPU profile of the first node to this file")
	flag.StringVar(&opt.dir, "dir", filepath.Join(os.TempDir(), "bench-query"), "directory for the data, which later runs reuse")
	flag.IntVar(&opt.port, "port", 0, "first port of the servers (default: free ports)")
	flag.StringVar(&opt.sluice, "sluice", "bin/sluice", "Sluice executable")
	flag.StringVar(&opt.victoria, "victoria-metrics", "victoria-metrics", "VictoriaMetrics executable")
	flag.StringVar(&opt.duckdb, "duckdb", "bin/duckdb", "DuckDB executable")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, &opt)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "query:", err)
		os.Exit(1)
	}
}

// errNoCases reports that -only matches no case of a part.
var errNoCases = errors.New("nothing to measure: check -only and -parts")

func run(ctx context.Context, opt *options) error {
	if opt.rounds < 1 || opt.nodes < 1 || opt.reports < 1 || opt.devices != 0 && opt.devices < 100 {
		return errors.New("-rounds, -nodes and -reports must be at least 1, and -devices at least 100")
	}
	names := strings.Split(opt.parts, ",")
	for _, name := range names {
		if parts[name] == nil {
			return fmt.Errorf("unknown part %q: see -help", name)
		}
	}
	var results []error
	for _, name := range names {
		if err := parts[name](ctx, opt); !errors.Is(err, errNoCases) {
			results = append(results, err)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	if len(results) == 0 {
		return errNoCases
	}
	return errors.Join(results...)
}

// verdicts collects the failures of a table.
type verdicts []error

// endRow prints the last column of a row.
func (v *verdicts) endRow(name string, err error) {
	if err == nil {
		fmt.Println()
		return
	}
	fmt.Println("  FAILED")
	*v = append(*v, fmt.Errorf("%s: %w", name, err))
}
