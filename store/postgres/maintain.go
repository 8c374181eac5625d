package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

const (
	// maintainEvery is how often partitions and changes of attributes are looked after.
	maintainEvery = 10 * time.Minute
	// maintainRetry follows a failure. Queries wait behind each attempt to drop a partition, so it is not shorter.
	maintainRetry = 5 * time.Minute
	// expireMax is how many rows one statement removes, so that it is short.
	expireMax = 10_000
)

// maintain removes expired attribute changes and marked readings, and looks after the partitions of a
// plain table, and after the chunks of a TimescaleDB that has no jobs for them (its Apache
// edition). It is the keeper's.
func (db *DB) maintain(now time.Time) {
	every := maintainEvery
	if db.expiryFailures > 0 {
		every = maintainRetry
	}
	if now.Sub(db.maintained) < every || !db.limitsKnown() {
		return
	}
	db.maintained = now
	if err := errors.Join(db.revealRows(db.ctx), db.recountHours(db.ctx)); err != nil && db.ctx.Err() == nil {
		db.logger.Warn("database maintenance failed, retrying", "err", explain(err), "in", maintainEvery)
	}
	var failure error
	for _, step := range []func(context.Context, time.Time) error{db.expireReadings, db.expireChanges, db.expireMarked, db.expireFuture, db.expireRollups, db.expireSeries} {
		if err := step(db.ctx, now); err != nil && db.ctx.Err() == nil {
			db.logger.Warn("database maintenance failed, retrying", "err", explain(err), "in", maintainRetry)
			failure = cmp.Or(failure, err)
		}
	}
	db.noteExpiry(failure)
}

// noteExpiry raises an alarm for a failure that will not pass by itself, or that has recurred.
func (db *DB) noteExpiry(err error) {
	if err != nil && sqlState(err) == "" && db.Health() != nil {
		return // an outage has its own alarm
	}
	var alarms []alarm.Alarm
	db.expiryFailures++
	if err == nil || db.Retention() == 0 {
		db.expiryFailures = 0
	} else if db.expiryFailures > jobLockFailuresMax || !passing(err) {
		text := "database: store.retention is not being applied: " + obs.OneLine(explain(serverError(err)).Error())
		if sqlState(err) == codeLockTimeout {
			text = "database: store.retention is not being applied, because another session keeps the tables locked: find its transaction in pg_stat_activity"
		}
		alarms = append(alarms, alarm.New(alarm.DatabaseJobFailing, "job/retention", text))
	}
	db.m.retentionFailing.Set(float64(len(alarms)))
	db.mu.Lock()
	defer db.mu.Unlock()
	db.expiryAlarms = alarms
}

// expireReadings looks after the partitions or chunks, unless TimescaleDB's jobs do.
func (db *DB) expireReadings(ctx context.Context, now time.Time) error {
	db.mu.Lock()
	ours := db.layout == layoutPartitioned || db.layout == layoutHypertable && !db.aggregates
	db.mu.Unlock()
	if !ours {
		return nil
	}
	err := db.lookAfterPartitions(ctx, now)
	if err == nil && db.Retention() > 0 && !db.Hypertable() {
		err = db.expireWide(ctx, now.Add(-db.Retention()))
	}
	return err
}

// expireChanges removes the changes of attributes that are as old as the readings that go.
func (db *DB) expireChanges(ctx context.Context, now time.Time) error {
	return db.expire(ctx, "changes_expire", now)
}

// expireMarked removes the marked readings that are past their retention.
func (db *DB) expireMarked(ctx context.Context, now time.Time) error {
	return db.expire(ctx, "marked_expire", now)
}

// expireFuture removes the readings of wrong clocks, which would otherwise stay until their time has passed.
func (db *DB) expireFuture(ctx context.Context, now time.Time) error {
	keep := db.Retention()
	if !db.cfg.ExpireFuture || keep == 0 {
		return nil
	}
	for gone := expireMax; gone >= expireMax; {
		err := db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, _ string) error {
			return c.QueryRow(ctx, "select future_expire($1, $2, $3)", now, now.Add(-keep), expireMax).Scan(&gone)
		})
		if err != nil {
			return fmt.Errorf("remove future readings that were received more than %v ago: %w", keep, err)
		}
	}
	return nil
}

// expire calls an SQL function that deletes expired rows until none are left.
func (db *DB) expire(ctx context.Context, function string, now time.Time) (err error) {
	if db.Retention() == 0 {
		return nil
	}
	c, err := db.acquire(ctx, db.reads)
	if err != nil {
		return err
	}
	defer func() { db.release(c, db.reads, err) }()
	for gone := expireMax; gone == expireMax; {
		bounded, cancel := db.bounded(ctx)
		err := c.QueryRow(bounded, "select "+function+"($1, $2)", now.Add(-db.Retention()), expireMax).Scan(&gone)
		cancel()
		if err != nil {
			return fmt.Errorf("remove rows older than %v with %s: %w", db.Retention(), function, err)
		}
	}
	return nil
}

// prepareAhead makes the next partitions, or sets the length of the next chunks.
func (db *DB) prepareAhead(ctx context.Context, c *conn, partitioned bool) error {
	switch err := db.measureRate(ctx, c); {
	case err != nil:
		return err
	case partitioned:
		return db.ensurePartitions(ctx, c, nil)
	case db.cfg.ManualMigrations:
		return nil
	}
	return db.applyPolicies(ctx, c, false)
}

// lookAfterPartitions makes the partition of the time to come, if there are partitions, and
// drops those or the chunks that are too old.
func (db *DB) lookAfterPartitions(ctx context.Context, now time.Time) (err error) {
	c, err := db.acquire(ctx, db.reads)
	if err != nil {
		return err
	}
	defer func() { db.release(c, db.reads, err) }()
	partitioned := !db.Hypertable()
	if err := db.prepareAhead(ctx, c, partitioned); err != nil && (sqlState(err) == "" || db.Retention() == 0) {
		return err
	} else if err != nil { // it must not hold up the retention
		db.logger.Warn("cannot adapt the partitions or chunks to the ingest rate, retrying", "err", explain(err), "in", maintainEvery)
	}
	if db.Retention() == 0 {
		return nil
	}
	for {
		bounded, cancel := db.bounded(ctx)
		var gone *string
		err := c.QueryRow(bounded, "select telemetry_expire($1)", now.Add(-db.Retention())).Scan(&gone)
		cancel()
		if err != nil {
			return fmt.Errorf("drop readings older than %v: %w", db.Retention(), err)
		}
		if gone == nil {
			return nil
		}
		db.m.partitionsDropped.Inc()
		db.logger.Info("dropped readings past their retention", "partition", *gone, "retention", db.Retention())
		if partitioned {
			if err := db.partitions.load(ctx, c); err != nil {
				return err
			}
		}
	}
}
