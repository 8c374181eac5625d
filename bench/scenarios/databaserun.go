package scenarios

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// databaseRun is a cluster on a database, and another connection to that.
type databaseRun struct {
	url      string
	progress io.Writer
	cluster  *devcluster.Cluster
	db       *pgx.Conn
	seed     uint64

	mu    sync.Mutex
	tally bench.Tally // of all loads
}

// publish runs a load and counts its messages for the verdict.
func (o *databaseRun) publish(ctx context.Context, l bench.Load) (*bench.Result, error) {
	l.Seed = o.seed
	res, err := bench.Run(ctx, l)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.tally.Add(res)
	return res, err
}

// flushDeadline bounds the wait for the last rows.
const flushDeadline = 2 * time.Minute

// counted is the rows of the database, held against what was acknowledged.
type counted struct {
	rows, missing, twice int64
	checks               report.Checks
}

// judge counts when all loads have ended.
func (o *databaseRun) judge(ctx context.Context) (c counted, err error) {
	for end := time.Now().Add(flushDeadline); ctx.Err() == nil; time.Sleep(time.Second) {
		if n, err := o.pending(ctx); err == nil && n == 0 || time.Now().After(end) {
			break
		}
	}
	o.say("counting")
	// Rows of publishes that were cut off must not make up for rows that are lost: all that was flushed has to be there.
	var ledger v1.LedgerCounts
	if err := o.patiently(ctx, func(ctx context.Context) (err error) { ledger, err = bench.LedgerOf(ctx, o.cluster); return err }); err != nil {
		return c, err
	}
	owed := max(o.tally.Acked*bench.ReadingsPerMessage, ledger.Flushed*bench.ReadingsPerMessage-ledger.Repeats)
	const want = `select count(*), coalesce(sum(n - 1), 0)::bigint from (select count(*) as n from telemetry group by device_id, time, sensor) t`
	var distinct int64
	if err := o.db.QueryRow(ctx, want).Scan(&distinct, &c.twice); err != nil {
		return c, fmt.Errorf("count rows: %w", err)
	}
	c.rows, c.missing = distinct+c.twice, max(0, int64(owed)-distinct)
	c.checks = report.Checks{o.tally.Ledger(ctx, o.cluster), {Name: "Every acknowledged reading is in the database exactly once", Passed: c.missing == 0 && c.twice == 0,
		Detail: fmt.Sprintf("%s rows: %d lost, %d duplicated", report.Count(c.rows), c.missing, c.twice)}}
	return c, nil
}

func (o *databaseRun) connect(ctx context.Context) (err error) {
	o.db, err = bench.ConnectEmpty(ctx, o.url)
	return err
}

func (o *databaseRun) say(format string, args ...any) {
	fmt.Fprintf(o.progress, format+" ...\n", args...)
}

func (o *databaseRun) pending(ctx context.Context) (uint64, error) {
	l, err := bench.LedgerOf(ctx, o.cluster)
	return l.Pending, err
}

// patiently asks until there is an answer.
func (o *databaseRun) patiently(ctx context.Context, ask func(context.Context) error) error {
	for end := time.Now().Add(bench.ClusterPatience); ; {
		err := ask(ctx)
		if err == nil || ctx.Err() != nil || time.Now().After(end) {
			return err
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// drained waits until no more messages wait for the database than most.
func (o *databaseRun) drained(ctx context.Context, most uint64) error {
	for end := time.Now().Add(drainDeadline); ; {
		waiting, err := o.pending(ctx)
		switch {
		case err == nil && waiting <= most:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case time.Now().After(end):
			return fmt.Errorf("%d messages still not in the database after %v (%w)", waiting, drainDeadline, err)
		}
		time.Sleep(bench.DrainPollInterval)
	}
}

// publishers is a load of devices with the present time, at a rate.
func (o *databaseRun) publishers(rate float64, prefix string) bench.Load {
	return bench.Load{Addrs: bench.MQTTAddrs(o.cluster), Connections: outageConnections, Window: outageWindow, Rate: rate, Prefix: prefix, Present: true}
}
