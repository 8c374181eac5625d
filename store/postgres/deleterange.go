package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// DeleteRanges removes the readings that some range deletions cover, and corrects their aggregates. It may be repeated, and
// records no progress: the following Delete does.
func (db *DB) DeleteRanges(ctx context.Context, shard telemetry.ShardID, list []telemetry.RangeDeletion) error {
	if len(list) == 0 {
		return nil
	}
	materialised, err := db.materialised(ctx)
	if err == nil {
		err = db.eraseRangesFromJournal(ctx, shard, list)
	}
	list = slices.SortedStableFunc(slices.Values(list), func(a, b telemetry.RangeDeletion) int { return cmp.Compare(a.Index, b.Index) })
	var blocked blockedDeletions
	for i := 0; err == nil && i < len(list); i++ {
		err = blocked.pass(list[i].Index, list[i].Device, db.deleteRange(ctx, list[i], materialised))
	}
	if err = cmp.Or(err, blocked.err()); err != nil {
		return fmt.Errorf("delete ranges of readings from the database: %w", explain(err))
	}
	return nil
}

func periodOf(d telemetry.RangeDeletion) gap {
	return gap{clamp(d.From).UnixMicro(), clamp(d.To).UnixMicro()}
}

func (db *DB) deleteRange(ctx context.Context, d telemetry.RangeDeletion, materialised []string) error {
	if d.From >= d.To {
		return nil
	}
	d.Device, d.Sensor = asText(d.Device), asText(d.Sensor)
	rows := rowSet{"telemetry_marked", "device_id = $1 and sensor = $2 and received <= $3", parameters{d.Device, d.Sensor, clamp(d.Received)}}
	if err := db.eachSpan(ctx, rows, periodOf(d), rows.delete); err != nil {
		return err
	}
	if d.Attribute {
		if err := db.deleteChanges(ctx, &d); err != nil {
			return fmt.Errorf("device_changes: %w", err)
		}
	}
	rows.table = "telemetry"
	err := db.eachSpan(ctx, rows, periodOf(d), func(ctx context.Context, c *conn, cluster string, span *gap) error {
		if len(materialised) > 0 && c.timescale >= releaseSkipInvalidation {
			if _, err := c.Exec(ctx, skipInvalidation); err != nil {
				return err
			}
		}
		return db.deleteReadings(ctx, c, cluster, rows, span)
	})
	if err != nil {
		return err
	}
	if err := db.loosenSeries(ctx, d.Device, d.Sensor); err != nil {
		return err
	}
	if err := db.recordDeletion(ctx, tier.Deletion{RangeDeletion: d}); err != nil {
		return err
	}
	if err := db.deleteRollups(ctx, &d); err != nil { // after the readings, which a retention rule may be moving there
		return err
	}
	for i, table := range materialised { // minutes first, because hours may be computed from them
		if err := db.correctAggregate(ctx, d, table, aggregateViews[i].Step.Microseconds()); err != nil {
			return fmt.Errorf("correct %s: %w", aggregateViews[i].Name, err)
		}
	}
	return nil
}

const insertBuckets = `insert into %s (device_id, time, sensor, count, min, max, sum, last, last_time, avg)
	select device_id, time, sensor, count, min, max, sum, last, last_time, sum / count from %s`

// correctAggregate replaces the materialised buckets that overlap a deletion by what can be computed from the remaining data.
func (db *DB) correctAggregate(ctx context.Context, d telemetry.RangeDeletion, table string, step int64) error {
	if err := db.awaitRefresh(ctx, table); err != nil {
		return err
	}
	const series = "device_id = $1 and sensor = $2"
	const where = series + " and time >= $3 and time < $4"
	insert := fmt.Sprintf(insertBuckets, table, fullest(recomputed(step, where, deletedFilter{})...))
	affected := rowSet{table, series + " and last_time >= $3", parameters{d.Device, d.Sensor, clamp(d.From)}}
	return db.eachSpan(ctx, affected, periodOf(d).widened(step), func(ctx context.Context, c *conn, cluster string, span *gap) error {
		// A concurrent refresh would insert the same buckets. Queries are not blocked.
		if _, err := c.Exec(ctx, "lock table only "+table+" in share row exclusive mode"); err != nil {
			return err
		}
		// Buckets after the last materialised one are left to the refresh. One may have removed all since eachSpan looked.
		var first, last *time.Time
		sql, args := affected.statement("select min(time), max(time) from %s", *span)
		if err := c.QueryRow(ctx, sql, args...).Scan(&first, &last); err != nil || last == nil {
			return err
		}
		if err := affected.delete(ctx, c, cluster, span); err != nil {
			return err
		}
		_, err := c.Exec(ctx, insert, pgx.QueryExecModeSimpleProtocol, d.Device, d.Sensor, *first, clamp(last.UnixMicro()+step))
		return err
	})
}

// deletedFilter has conditions that hide deleted data until DeleteRanges has removed it. Each is empty or begins with "and".
type deletedFilter struct {
	readings string // excludes the covered readings
	buckets  string // excludes the buckets of a view that may contain one
}

func newDeletedFilter(p *parameters, list telemetry.RangeDeletions) deletedFilter {
	if len(list) == 0 {
		return deletedFilter{}
	}
	var sensors []string
	var from, to, received []time.Time
	for _, d := range list {
		sensors, received = append(sensors, asText(d.Sensor)), append(received, clamp(d.Received))
		from, to = append(from, clamp(d.From)), append(to, clamp(d.To))
	}
	none := fmt.Sprintf(` and not exists (select from unnest(%s::text[], %s::timestamptz[], %s::timestamptz[], %s::timestamptz[]) d(name, lo, hi, cutoff)
		where sensor = d.name and d.lo < d.hi and time < d.hi and `, p.add(sensors), p.add(from), p.add(to), p.add(received))
	return deletedFilter{readings: none + "time >= d.lo and received <= d.cutoff)", buckets: none + "last_time >= d.lo)"}
}
