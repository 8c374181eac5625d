package postgres

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
)

// withRetentions lists the retention jobs as they are before a change.
const withRetentions = `with retention as (
		select coalesce(a.view_name, j.hypertable_name) as rel, (j.config ->> 'drop_after')::interval as keep
		from timescaledb_information.jobs j left join timescaledb_information.continuous_aggregates a
			on (a.materialization_hypertable_schema, a.materialization_hypertable_name) = (j.hypertable_schema, j.hypertable_name)
		where j.proc_name = 'policy_retention' and coalesce(a.view_schema, j.hypertable_schema) = current_schema()
	)`

// selectOldestKept finds the time before which the present retention has dropped readings, if the retention is about to become
// longer ($1, 0 for ever), and the first chunk of the hourly aggregate, if that begins earlier.
const selectOldestKept = withRetentions + ` select now() - r.keep, c.range_end from retention r, timescaledb_information.continuous_aggregates a
	join timescaledb_information.chunks c on (c.hypertable_schema, c.hypertable_name) = (a.materialization_hypertable_schema, a.materialization_hypertable_name)
	where r.rel = 'telemetry' and ($1::interval = '0' or $1::interval > r.keep)
		and a.view_schema = current_schema() and a.view_name = 'telemetry_1h' and c.range_start < now() - r.keep
	order by c.range_end limit 1`

// Retention drops the oldest readings first, so the oldest hour tells whether it has dropped any. Its readings are
// counted, because a late one can create a dropped chunk again.
const (
	selectOldestHour = "select min(time) from telemetry_1h where time < $1"
	selectHourLacks  = `select (select sum(count) from telemetry_1h where time = $1) > (select count(*) from telemetry where time >= $1 and time < $2)`
)

// noteExpired records how far readings have been dropped, if their retention is about to become longer. A refresh of
// those times would empty their aggregates. Otherwise it plans no statement on a hypertable, because every start runs it.
func noteExpired(ctx context.Context, tx pgx.Tx, keep time.Duration) error {
	var kept, firstChunkEnd time.Time
	if err := tx.QueryRow(ctx, selectOldestKept, keep).Scan(&kept, &firstChunkEnd); errors.Is(err, pgx.ErrNoRows) {
		return nil
	} else if err != nil {
		return err
	}
	var oldest *time.Time
	if err := tx.QueryRow(ctx, selectOldestHour, parameters{firstChunkEnd}.planned()...).Scan(&oldest); err != nil {
		return err
	}
	if oldest != nil { // an emptied chunk tells nothing, so readings may have been dropped
		var lacks bool
		err := tx.QueryRow(ctx, selectHourLacks, parameters{*oldest, oldest.Add(time.Hour)}.planned()...).Scan(&lacks)
		if err != nil || !lacks {
			return err
		}
	}
	_, err := tx.Exec(ctx, "update "+versionTable+" set expired_before = greatest(expired_before, $1)", kept)
	return err
}

// enforced is the retention that the job has for a configured one.
func enforced(keep time.Duration) time.Duration {
	if keep == 0 {
		return 0
	}
	return max(keep, retentionMin)
}

// selectExpired lists the times for which an aggregate ($1) may have dropped its buckets, if its
// retention is about to become longer ($2, 0 for ever), and of which all readings are still there.
const selectExpired = withRetentions + `, expired as (
		select greatest(c.range_start, (select now() - keep from retention where rel = 'telemetry'), (select max(expired_before) from ` + versionTable + `)) as first,
			least(c.range_end - interval '1 microsecond', now() - r.keep) as last
		from retention r, timescaledb_information.chunks c
		where r.rel = $1 and ($2::interval = '0' or $2::interval > r.keep) and c.hypertable_schema = current_schema() and c.hypertable_name = 'telemetry'
	)
	select array(select unnest(array[first, last]) from expired where first <= last)`

// invalidateExpired prepares an aggregate for a longer retention. TimescaleDB counts dropped buckets
// as current, so it would not compute them again, and a late reading would bring back a few
// among many that are missing. Only a change of readings invalidates a range: this inserts a row at
// both of its ends in each chunk, and deletes them in the same transaction.
func invalidateExpired(ctx context.Context, tx pgx.Tx, v aggregateView, keep time.Duration) error {
	var ends []time.Time
	if err := tx.QueryRow(ctx, selectExpired, v.Name, enforced(keep)).Scan(&ends); err != nil || len(ends) == 0 {
		return err
	}
	slices.SortFunc(ends, time.Time.Compare)
	for part := range slices.Chunk(ends, 2*chunksPerStop) {
		// No device has an empty id.
		if _, err := tx.Exec(ctx, `insert into telemetry (time, device_id, sensor, value, score, received, quality)
			select t, '', '', 0, 0, now(), 0 from unnest($1::timestamptz[]) t`, part); err != nil {
			return err
		}
		period := gap{part[0].UnixMicro(), part[len(part)-1].UnixMicro() + 1}
		sql, args := rowSet{"telemetry", "device_id = ''", nil}.statement("delete from %s", period)
		if _, err := tx.Exec(ctx, sql, args...); err != nil {
			return err
		}
	}
	return nil
}

// expiredLogEvery bounds the log lines of countExpired.
const expiredLogEvery = time.Minute

// countExpired reports the readings of a committed batch that the retention is about to drop. They
// cannot be aggregated first: a refresh would replace the buckets of all devices for that time.
func (db *DB) countExpired(b *telemetry.Batch) {
	keep := db.certainLimits().Readings
	if keep == 0 {
		return
	}
	now, n, device := time.Now(), 0, ""
	before := clock.Micros(now.Add(-keep))
	for i := range b.Rows {
		if b.Rows[i].Time < before {
			n, device = n+1, b.Devices[b.Rows[i].Device]
		}
	}
	if n == 0 {
		return
	}
	db.m.expiredRows.Add(float64(n))
	if last := db.expiredLogged.Load(); now.Sub(time.UnixMicro(last)) >= expiredLogEvery && db.expiredLogged.CompareAndSwap(last, now.UnixMicro()) {
		db.logger.Info("readings are older than store.retention: they will be dropped without being aggregated", "shard", b.Shard, "device", device, "rows", n)
	}
}
