package postgres

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const rollupTable = "telemetry_rollups"

// rollupsOf selects the rollups of a query. A deletion covers a rollup if it covers its first reading, so that one which was made
// of the survivors stays.
func rollupsOf(q *store.Aggregate) rowSet {
	p := parameters{q.Device}
	where := "device_id = $1"
	if q.Sensor != "" {
		where += " and sensor = " + p.add(q.Sensor)
	}
	if q.Since != 0 {
		where += " and received > " + p.add(clamp(q.Since))
	}
	for _, d := range q.Deleted.List() {
		where += " and not (" + coveredRollups(&p, &d) + ")"
	}
	return rowSet{rollupTable, where, p}
}

func coveredRollups(p *parameters, d *telemetry.RangeDeletion) string {
	return fmt.Sprintf("sensor = %s and first_time >= %s and first_time < %s and received <= %s",
		p.add(asText(d.Sensor)), p.add(clamp(d.From)), p.add(clamp(d.To)), p.add(clamp(d.Received)))
}

func (db *DB) deleteRollups(ctx context.Context, d *telemetry.RangeDeletion) error {
	p := parameters{d.Device}
	where := "device_id = $1 and " + coveredRollups(&p, d)
	return db.deleteFromRollups(ctx, rowSet{condition: where, args: p}, periodOf(*d).widened(store.RollupStep))
}

// deleteFromRollups deletes some rows from both tables of rollups.
func (db *DB) deleteFromRollups(ctx context.Context, rows rowSet, period gap) error {
	for _, rows.table = range [...]string{rollupTable, markedRollupTable} {
		if err := db.eachSpan(ctx, rows, period, rows.delete); err != nil {
			return err
		}
	}
	return nil
}

// expireRollups keeps rollups as long as readings, and with continuous aggregates also as long as those.
func (db *DB) expireRollups(ctx context.Context, now time.Time) error {
	db.mu.Lock()
	aggregates := db.aggregates
	db.mu.Unlock()
	keep := db.Retention()
	if keep == 0 || aggregates && db.currentLimits().Aggregates == 0 {
		return nil
	}
	if aggregates {
		keep = max(keep, db.currentLimits().Aggregates)
	}
	return db.deleteFromRollups(ctx, rowSet{condition: "true"}, gap{timeMin, store.HourOf(now.Add(-keep).UnixMicro())})
}

// rolledHours returns the runs of hours in which the series of a query have rollups, as deletions that cover no reading.
func rolledHours(ctx context.Context, c *conn, q *store.Aggregate) ([]telemetry.RangeDeletion, error) {
	sql, args := rollupsOf(q).statement(`select sensor, (extract(epoch from lower(r)) * 1000000)::bigint, (extract(epoch from upper(r)) * 1000000)::bigint
		from (select sensor, unnest(range_agg(tstzrange(time, time + interval '1 hour'))) from %s group by sensor) runs(sensor, r) order by 2, 1`, rollupPeriod(q))
	rows, err := c.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (telemetry.RangeDeletion, error) {
		d := telemetry.RangeDeletion{Device: q.Device, Received: math.MinInt64}
		err := r.Scan(&d.Sensor, &d.From, &d.To)
		return d, err
	})
}

func rollupPeriod(q *store.Aggregate) gap {
	from := max(q.From, timeMin)
	if q.After != nil {
		from = max(from, q.After.Start)
	}
	return gap{store.HourOf(from), q.To}
}

// selectWithRollups is selectBuckets for series that may have rollups. In those hours, the continuous aggregates may or may not
// still count the expired readings, so only the rollups and the remaining readings are used.
func (db *DB) selectWithRollups(ctx context.Context, c *conn, q store.Aggregate) ([]store.Bucket, error) {
	hours, err := rolledHours(ctx, c, &q)
	if err != nil {
		return nil, fmt.Errorf("find rollups: %w", err)
	}
	if len(hours) == 0 || q.Limit <= 0 {
		return db.selectBuckets(ctx, c, q)
	}
	for _, h := range hours {
		for _, at := range [...]int64{h.From, h.To - 1} {
			if !q.UsesRollup(at) {
				return nil, store.RolledUp(q.Device, h.Sensor, at)
			}
		}
	}
	rolled, err := selectRollups(ctx, c, &q)
	if err != nil {
		return nil, fmt.Errorf("read rollups: %w", err)
	}
	q.Deleted = slices.Concat(q.Deleted.List(), hours).Ref()
	buckets, err := db.selectBuckets(ctx, c, q)
	return store.MergeBuckets(rolled, buckets, q.Limit), err
}

func selectRollups(ctx context.Context, c *conn, q *store.Aggregate) ([]store.Bucket, error) {
	set := rollupsOf(q)
	bucket := fmt.Sprintf("date_bin(interval '%d hours', time, timestamptz 'epoch')", q.StepMicros/store.RollupStep)
	if q.After != nil {
		set.condition += fmt.Sprintf(" and (%s, sensor) > (%s, %s)", bucket, set.args.add(clamp(q.After.Start)), set.args.add(q.After.Sensor))
	}
	sql, args := set.statement(`select (extract(epoch from `+bucket+`) * 1000000)::bigint, sensor, sum(count)::bigint, min(min), max(max), sum(sum),
		(array_agg(first order by first_time, received))[1], (extract(epoch from min(first_time)) * 1000000)::bigint,
		(array_agg(last order by last_time desc, received desc))[1], (extract(epoch from max(last_time)) * 1000000)::bigint
		from %s group by 1, 2 order by 1, 2 limit `+fmt.Sprint(q.Limit), rollupPeriod(q))
	rows, err := c.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (b store.Bucket, err error) {
		err = r.Scan(&b.Start, &b.Sensor, &b.Count, &b.Min, &b.Max, &b.Sum, &b.First, &b.FirstTime, &b.Last, &b.LastTime)
		return b, err
	})
}
