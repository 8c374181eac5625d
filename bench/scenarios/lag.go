package scenarios

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
)

// LagConfig of the scenario that finds what a cluster takes, and then measures how
// far its database is behind at half of that.
type LagConfig struct {
	Database string        `required:"" placeholder:"URL" help:"postgres:// URL of an empty database."`
	Flat     time.Duration `default:"20s" help:"Duration of the full-load phase."`
	Steady   time.Duration `default:"60s" help:"Duration of the phase at half the sustained rate."`
	bench.Setup
}

// Lag is how far the database is behind the acknowledgements.
type Lag struct {
	Acked    float64    `json:"acknowledged_per_second"` // as fast as the cluster acknowledges
	Stored   float64    `json:"stored_per_second"`       // messages that reached the database meanwhile
	Capacity float64    `json:"capacity_per_second"`     // what both sustain: the lower one
	Rate     float64    `json:"rate_per_second"`         // half of it
	Puback   bench.Span `json:"puback"`                  // at that rate, from the intended sending
	Database bench.Span `json:"database"`                // from the acknowledgement to the row

	Checks report.Checks `json:"-"`
}

const (
	// lagOften is how far apart samples are where there are tails to be seen.
	lagOften = 23 * time.Millisecond // no divisor of the second that flushes are apart
	// lagWindow is what connections have in flight where they send as fast as they can.
	lagWindow = 64
)

// RunLag loads a fresh cluster on a database.
func RunLag(ctx context.Context, cfg LagConfig) (out *Lag, err error) {
	r := &databaseRun{url: cfg.Database, progress: cfg.Progress, seed: cfg.Seed}
	if err := r.connect(ctx); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.db.Close(context.WithoutCancel(ctx))) }()
	c, stop, err := cfg.Cluster(ctx, "SLUICE_STORE_DATABASE="+cfg.Database)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	r.cluster, out = c, &Lag{}
	if err := r.capacity(ctx, cfg.Flat, out); err != nil {
		return nil, err
	}
	if err := r.lag(ctx, cfg.Steady, out); err != nil {
		return nil, err
	}
	rows, err := r.judge(ctx)
	out.Checks = rows.checks
	return out, err
}

// capacity keeps every connection's window full. What only the log takes is not
// counted: it has to go into the database some time.
func (o *databaseRun) capacity(ctx context.Context, d time.Duration, out *Lag) error {
	flat := o.publishers(0, "warm")
	flat.Window, flat.Present = lagWindow, false
	start := time.Now()
	flat.At = func(seq uint64) time.Time { return start.Add(time.Duration(seq) * time.Millisecond) }
	flat.Duration = warmUp
	if _, err := o.publish(ctx, flat); err != nil {
		return fmt.Errorf("warm up: %w", err)
	}
	if err := o.drained(ctx, 0); err != nil {
		return err
	}
	o.say("full load, %v", d)
	flat.Duration, flat.Prefix = d, "flat"
	start = time.Now()
	res, err := o.publish(ctx, flat)
	if err != nil {
		return err
	}
	var waiting uint64
	if err := o.patiently(ctx, func(ctx context.Context) (err error) { waiting, err = o.pending(ctx); return err }); err != nil {
		return err
	}
	took := time.Since(start).Seconds()
	out.Acked = res.Rate()
	out.Stored = (float64(res.Acked) - float64(waiting)) / took
	out.Capacity = min(out.Acked, out.Stored)
	o.say("%.0f messages/s acknowledged, %.0f stored; draining the backlog", out.Acked, out.Stored)
	return o.drained(ctx, 0)
}

// lag offers half of the capacity.
func (o *databaseRun) lag(ctx context.Context, d time.Duration, out *Lag) error {
	out.Rate = out.Capacity / 2
	l := o.publishers(out.Rate, "half")
	l.Duration = warmUp
	if _, err := o.publish(ctx, l); err != nil {
		return fmt.Errorf("warm up: %w", err)
	}
	o.say("%.0f messages/s, %v", out.Rate, d)
	probe, err := newLagProbe(ctx, o.url, lagOften)
	if err != nil {
		return err
	}
	l.Duration, l.Arrived = d, probe.acked
	res, err := o.publish(ctx, l)
	if err == nil {
		err = probe.settle(ctx)
	}
	hist := probe.end()
	if err != nil {
		return err
	}
	out.Puback, out.Database = bench.SpanOf(res.Latency), bench.SpanOf(hist)
	return nil
}

// Report is the lag for people.
func (o *Lag) Report() *report.Report {
	r := &report.Report{Title: "Database lag", Checks: o.Checks,
		Summary: "Sustained throughput of cluster and database, with four readings per message, and the database lag at half that rate."}
	r.Figure(report.Number(o.Capacity), fmt.Sprintf("messages per second sustained: %s acknowledged, %s stored", report.Number(o.Acked), report.Number(o.Stored)))
	r.Figure(bench.FormatMillis(o.Database.P99), "p99 lag from acknowledgement to database, at half that rate")
	add := bench.SpanTable(r, "At "+report.Number(o.Rate)+" messages per second")
	add("publish to PUBACK", o.Puback)
	add("PUBACK to database row", o.Database)
	return r
}
