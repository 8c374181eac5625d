package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// The watermarks say what telemetry has had, not what it has. A table that was emptied, or a
// hypertable restored without timescaledb_pre_restore(), leaves them whole: the ledger adds up
// and every answer is empty. So the database also notes that there were readings, and a look
// now and then finds out whether any of them is still there. If none is, the watermarks go back
// to 0, and the leaders do what they do for every database that has lost rows.

const (
	// laneCanary is the key of the note, with shard 0, in flush_watermarks: it must come out of
	// the same backup as the watermarks, and needs no right that a writer does not have.
	laneCanary = 3
	// canaryEvery is how often the note is compared and renewed.
	canaryEvery = time.Minute
	// canaryAge is how old readings are that the note speaks of: those that are on their way while
	// the table is emptied must not pass for ones that have survived. A flush takes a second or two.
	canaryAge = 5 * time.Second
	// A look that finds nothing reads all recent rows, as throughout the first batch window. The time that it takes beyond
	// canaryQuick therefore postpones the next one, by canaryPauseFactor times as much.
	canaryQuick       = 500 * time.Millisecond
	canaryPauseFactor = 100
	canaryPauseMax    = 15 * time.Minute
)

// canary notes that telemetry had a reading that was received up to received and measured at
// measured or later; received 0: the watermarks claim nothing. Both are microseconds.
type canary struct{ received, measured int64 }

const (
	selectCanary = `select last_index, coalesce(until, 0) from flush_watermarks
		where cluster = $1 and namespace = $2 and shard = 0 and lane = $3`
	selectAlive = `select exists (select from telemetry where received <= $1 and time >= $2 and time < $3)`
	// It waits for no standby: where the note is, the readings are, and queries must not wait.
	renewCanary = `with wait as materialized (select set_config('synchronous_commit', 'off', true))
		insert into flush_watermarks (cluster, namespace, shard, lane, last_index, until, term) select $1, $2, 0, $3, $4, $5, 0 from wait
		on conflict (cluster, namespace, shard, lane) do update set last_index = excluded.last_index, until = excluded.until, updated = now()`
	lockWatermarks = `select from flush_watermarks where cluster = $1 and namespace = $2 and lane <> 6 order by shard, lane for update`
	// A gap is closed when both of its ends are equal.
	resetWatermarks = `update flush_watermarks set last_index = 0, until = case when lane = 2 then 0 end, lineage = lineage - 'abandoned', updated = now()
		where cluster = $1 and namespace = $2`
)

// watch looks after the canary now and then. It is the keeper's.
func (db *DB) watch(now time.Time) {
	if now.Before(db.nextWatch) || db.canaryOff.Load() {
		return
	}
	c, err := db.acquire(db.ctx, db.reads)
	if err != nil {
		return // probe has said it
	}
	db.mu.Lock()
	l := db.layout
	db.mu.Unlock()
	began := time.Now()
	there, err := db.findReadings(db.ctx, c, l, now)
	db.release(c, db.reads, err)
	if err == nil {
		took := time.Since(began)
		db.nextWatch = now.Add(max(canaryPause(there, took), windowPause(took, db.cfg.BatchWindow)))
	}
}

// canaryPause returns the time until the next look.
func canaryPause(found bool, took time.Duration) time.Duration {
	pause := min(max(took-canaryQuick, 0)*canaryPauseFactor, canaryPauseMax)
	if found {
		return max(pause, canaryEvery)
	}
	return pause
}

// windowPause keeps the searches of the first window cheap, however quick each is. The note lags by a window anyway.
func windowPause(took, window time.Duration) time.Duration {
	return min(took*canaryPauseFactor, window, canaryEvery)
}

// findReadings is compare for who can go on without: it fails only if the connection has.
func (db *DB) findReadings(ctx context.Context, c *conn, l layout, now time.Time) (there bool, err error) {
	there, err = db.compare(ctx, c, l, now)
	if err != nil && ctx.Err() == nil {
		db.logger.Warn("cannot check whether the telemetry table still has its readings, retrying", "err", explain(err))
	}
	if c.IsClosed() {
		return false, err
	}
	return there, nil
}

// compare compares telemetry with the canary, takes the watermarks back if the readings are
// gone, and renews the canary. there: telemetry has readings that the next look should find.
func (db *DB) compare(ctx context.Context, c *conn, l layout, now time.Time) (there bool, err error) {
	cluster, err := db.cluster()
	if err != nil {
		return false, nil //nolint:nilerr // nothing is stored before there is a cluster
	}
	ctx, cancel := db.bounded(ctx)
	defer cancel()
	if err := db.checkActive(ctx, c); err != nil {
		return false, err // the watermarks may be there already, and the readings still to come
	}
	keep, err := db.keeps(ctx, c, l)
	if err != nil {
		return false, err
	}
	gone, err := db.readingsGone(ctx, c, cluster, now, keep)
	if err != nil {
		return false, err
	}
	if gone {
		return false, db.takeBack(ctx, c, cluster, now, keep)
	}
	next := canary{received: clock.Micros(now.Add(-canaryAge - db.cfg.BatchWindow))}
	if keep > 0 { // what will be there for a while
		next.measured = clock.Micros(now.Add(-keep / 2))
	}
	if there, err = db.alive(ctx, c, next); err != nil || !there {
		return false, err // the older note stays: the table may have been emptied just now
	}
	if _, err := c.Exec(ctx, renewCanary, cluster, int64(db.cfg.Namespace), laneCanary, next.received, next.measured); err != nil {
		return false, fmt.Errorf("record that telemetry has readings: %w", err)
	}
	return true, nil
}

// keeps is how long readings are certain to stay, 0 for ever. With migrations by somebody else,
// only the job knows.
func (db *DB) keeps(ctx context.Context, c *conn, l layout) (time.Duration, error) {
	keep := db.Retention()
	if l != layoutHypertable {
		return keep, nil
	}
	var seconds *float64
	if err := c.QueryRow(ctx, `select extract(epoch from min((config ->> 'drop_after')::interval))::float8 from timescaledb_information.jobs
		where proc_name = 'policy_retention' and hypertable_schema = current_schema() and hypertable_name = 'telemetry'`).Scan(&seconds); err != nil {
		return 0, fmt.Errorf("read the retention of telemetry: %w", err)
	}
	if seconds != nil {
		if job := time.Duration(*seconds * float64(time.Second)); keep == 0 || job < keep {
			keep = job
		}
	}
	return keep, nil
}

// alive looks near the time of receipt first, and then at a few chunks at a time, from the newest to the oldest.
func (db *DB) alive(ctx context.Context, q querier, y canary) (bool, error) {
	there, err := y.aliveIn(ctx, q, gap{max(y.measured, y.received-hourMicros), y.received + hourMicros})
	if there || err != nil {
		return there, err
	}
	stops, err := db.stops(ctx, q)
	for _, period := range slices.Backward(gap{y.measured, timeMax}.divided(stops)) {
		if !there && err == nil {
			there, err = y.aliveIn(ctx, q, period)
		}
	}
	return there, err
}

func (y canary) aliveIn(ctx context.Context, q querier, period gap) (there bool, err error) {
	args := parameters{clamp(y.received), clamp(period.from), clamp(period.to)}
	if err := q.QueryRow(ctx, selectAlive, args.planned()...).Scan(&there); err != nil {
		return false, fmt.Errorf("check for readings: %w", err)
	}
	return there, nil
}

// readingsGone reports whether telemetry has none of the readings that it had, although no
// retention has dropped them.
func (db *DB) readingsGone(ctx context.Context, q querier, cluster string, now time.Time, keep time.Duration) (bool, error) {
	var had canary
	err := q.QueryRow(ctx, selectCanary, cluster, int64(db.cfg.Namespace), laneCanary).Scan(&had.received, &had.measured)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read the last known state of telemetry: %w", err)
	}
	if had.received == 0 || keep > 0 && had.measured <= clock.Micros(now.Add(-keep)) {
		return false, nil
	}
	there, err := db.alive(ctx, q, had)
	return !there, err
}

// takeBack sets the watermarks of all shards to 0, where an empty table begins. What is written
// meanwhile waits for their rows and is then refused.
func (db *DB) takeBack(ctx context.Context, c *conn, cluster string, now time.Time, keep time.Duration) error {
	if _, err := c.Exec(ctx, c.begin()+"; set local synchronous_commit = off"); err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	_, err := c.Exec(ctx, lockWatermarks, cluster, int64(db.cfg.Namespace))
	gone := false
	if err == nil {
		gone, err = db.readingsGone(ctx, c, cluster, now, keep) // another node may have been faster
	}
	if err == nil && gone {
		_, err = c.Exec(ctx, resetWatermarks, cluster, int64(db.cfg.Namespace))
	}
	if err == nil && gone {
		_, err = c.Exec(ctx, restartScan)
	}
	if err != nil {
		_, e := c.Exec(ctx, "rollback")
		return errors.Join(fmt.Errorf("reset watermarks: %w", err), e)
	}
	if err := c.commit(ctx); err != nil {
		return err
	}
	if gone {
		db.logger.Error("table telemetry has none of the readings that the watermarks record: it was emptied, or restored without timescaledb_pre_restore(). All shards are rewriting the rows still in their logs; alarms report the missing rows, see docs/guides/backup.md")
	}
	return nil
}
