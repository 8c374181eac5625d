package scenarios

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// LateConfig of the scenario of devices that come back with a day of readings.
type LateConfig struct {
	Database string        `required:"" placeholder:"URL" help:"postgres:// URL of an empty database."`
	Rate     float64       `default:"1000" help:"Live messages per second, each with four readings."`
	LateRate float64       `default:"2000" help:"Late messages per second while 128 devices upload a day of readings each."`
	Rounds   int           `default:"3" help:"Number of rounds, each measuring both phases."`
	Phase    time.Duration `default:"20s" help:"Duration of each phase: live rows only, and live rows with uploads."`
	bench.Setup
}

// Late is what a backlog of devices costs the live rows.
type Late struct {
	Rate   float64     `json:"live_per_second"`
	Rounds []LateRound `json:"rounds"`
	Alone  bench.Span  `json:"alone"`  // of all rounds: from the acknowledgement to the row
	Beside bench.Span  `json:"beside"` // of all rounds, beside late rows
	P50    float64     `json:"p50_ratio"`
	P99    float64     `json:"p99_ratio"`
	Rows   float64     `json:"late_rows_per_second"` // mean, from the first upload until all are in the database

	Checks report.Checks `json:"-"`
}

// LateRound is one round.
type LateRound struct {
	Alone  bench.Span    `json:"alone"`
	Beside bench.Span    `json:"beside"`
	Rows   uint64        `json:"late_rows"`
	Took   time.Duration `json:"late_ns"` // until all were in the database
}

const (
	lateDay         = 24 * time.Hour
	lateConnections = 16
	lateWindow      = 16
	lateDevices     = 8  // per connection
	lateArray       = 32 // messages per publish
	// lateDeadline bounds how long late rows may take: longer, and they starve.
	lateDeadline = 15 * time.Minute
)

// RunLate measures live rows without and beside late ones, in turn.
func RunLate(ctx context.Context, cfg LateConfig) (out *Late, err error) {
	l := &lateRun{databaseRun: databaseRun{url: cfg.Database, progress: cfg.Progress, seed: cfg.Seed}, cfg: cfg}
	if err := l.connect(ctx); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.db.Close(context.WithoutCancel(ctx))) }()
	c, stop, err := cfg.Cluster(ctx, "SLUICE_STORE_DATABASE="+cfg.Database)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	l.cluster = c
	return l.run(ctx)
}

type lateRun struct {
	databaseRun
	cfg   LateConfig
	probe atomic.Pointer[lagProbe] // of the phase under way
}

func (l *lateRun) run(ctx context.Context) (*Late, error) {
	flow, stop := context.WithCancel(ctx)
	var live sync.WaitGroup
	live.Go(func() { l.live(flow) })
	defer live.Wait()
	defer stop()
	if err := l.patiently(ctx, l.flows); err != nil {
		return nil, err
	}
	out := &Late{Rate: l.cfg.Rate}
	alone, beside := hdrhistogram.New(1, lagMicrosMax, 3), hdrhistogram.New(1, lagMicrosMax, 3)
	rows, took := 0.0, time.Duration(0)
	for n := range l.cfg.Rounds {
		var r LateRound
		l.say("round %d of %d: live rows only, %v", n+1, l.cfg.Rounds, l.cfg.Phase)
		quiet, err := l.phase(ctx, func() error { return retry.Sleep(ctx, l.cfg.Phase) })
		if err != nil {
			return nil, err
		}
		l.say("round %d of %d: live and late rows", n+1, l.cfg.Rounds)
		busy, err := l.phase(ctx, func() error { return l.late(ctx, n, &r) })
		if err != nil {
			return nil, err
		}
		alone.Merge(quiet)
		beside.Merge(busy)
		r.Alone, r.Beside = bench.SpanOf(quiet), bench.SpanOf(busy)
		rows, took = rows+float64(r.Rows), took+r.Took
		out.Rounds = append(out.Rounds, r)
	}
	out.Alone = bench.SpanOf(alone)
	out.Beside = bench.SpanOf(beside)
	out.Rows = rows / took.Seconds()
	out.P50, out.P99 = out.Beside.P50/max(out.Alone.P50, 0.001), out.Beside.P99/max(out.Alone.P99, 0.001)
	stop()
	live.Wait()
	all, err := l.judge(ctx)
	out.Checks = all.checks
	return out, err
}

// live publishes until ctx ends; connections that are cut are made again.
func (l *lateRun) live(ctx context.Context) {
	load := l.publishers(l.cfg.Rate, "live")
	load.Arrived = func(device string, at time.Time) {
		if p := l.probe.Load(); p != nil {
			p.acked(device, at)
		}
	}
	for ctx.Err() == nil {
		load.Duration = loadStep
		if _, err := l.publish(ctx, load); err != nil && ctx.Err() == nil {
			l.say("live devices lost their connections, reconnecting")
			_ = retry.Sleep(ctx, time.Second) // its error is the end of the loop
		}
	}
}

// flows waits for the first rows, which come after the migrations.
func (l *lateRun) flows(ctx context.Context) error {
	if err := retry.Sleep(ctx, warmUp); err != nil {
		return err
	}
	var there bool
	err := l.db.QueryRow(ctx, "select exists (select from telemetry)").Scan(&there)
	if err == nil && !there {
		err = errors.New("live messages are acknowledged, but no row is in the database: check the node logs")
	}
	return err
}

// phase samples live rows while something goes on.
func (l *lateRun) phase(ctx context.Context, during func() error) (*hdrhistogram.Histogram, error) {
	probe, err := newLagProbe(ctx, l.url, lagOften)
	if err != nil {
		return nil, err
	}
	l.probe.Store(probe)
	err = during()
	l.probe.Store(nil)
	if err == nil {
		err = probe.settle(ctx)
	}
	return probe.end(), err
}

// late lets devices upload a day of readings each and waits until these are in the
// database.
func (l *lateRun) late(ctx context.Context, round int, r *LateRound) error {
	before, err := l.lateRows(ctx)
	if err != nil {
		return err
	}
	start := time.Now()
	each := l.cfg.LateRate * l.cfg.Phase.Seconds() / lateConnections // messages of a connection
	step := time.Duration(float64(lateDay-time.Hour) / max(each, 1))
	res, err := l.publish(ctx, bench.Load{
		Addrs: bench.MQTTAddrs(l.cluster), Connections: lateConnections, Window: lateWindow, Devices: lateDevices, Readings: lateArray,
		Rate: l.cfg.LateRate / lateArray, Duration: l.cfg.Phase, Prefix: fmt.Sprintf("late%d", round),
		At: func(seq uint64) time.Time { return start.Add(-lateDay + time.Duration(seq)*step) },
	})
	if err != nil {
		return fmt.Errorf("upload late readings: %w", err)
	}
	r.Rows = res.Acked * lateArray * bench.ReadingsPerMessage
	l.say("round %d: %d late rows uploaded in %v, waiting for them to be stored", round+1, r.Rows, time.Since(start).Round(time.Second))
	for {
		now, err := l.lateRows(ctx)
		switch {
		case err == nil && now-before >= float64(r.Rows):
			r.Took = time.Since(start)
			return nil
		case time.Since(start) > lateDeadline:
			return fmt.Errorf("late rows are starved: %.0f of %d are in the database after %v (%w)", now-before, r.Rows, lateDeadline, err)
		}
		if err := retry.Sleep(ctx, bench.DrainPollInterval); err != nil {
			return err
		}
	}
}

// lateRows is how many late rows the nodes have written.
func (l *lateRun) lateRows(ctx context.Context) (sum float64, err error) {
	for _, n := range l.cluster.Nodes() {
		v, err := bench.Scrape(ctx, n, "sluice_shard_flush_late_rows_total")
		if err != nil {
			return 0, err
		}
		sum += v[0]
	}
	return sum, nil
}

// Report is the result for people.
func (o *Late) Report() *report.Report {
	r := &report.Report{Title: "Live rows during a backfill", Checks: o.Checks,
		Summary: fmt.Sprintf("Database lag of %.0f live messages per second while other devices upload a day of readings each.", o.Rate)}
	r.Figure(fmt.Sprintf("%.2f times", o.P50), fmt.Sprintf("the median lag of live rows without a backfill; %.2f times at p99", o.P99))
	r.Figure(report.Number(o.Rows), "late rows stored per second")
	add := bench.SpanTable(r, "Lag of live rows, PUBACK to database")
	add("all rounds, live only", o.Alone)
	add("all rounds, with late rows", o.Beside)
	for i, round := range o.Rounds {
		add(fmt.Sprintf("round %d, live only", i+1), round.Alone)
		add(fmt.Sprintf("round %d, with %d late rows in %v", i+1, round.Rows, round.Took.Round(time.Second)), round.Beside)
	}
	return r
}
