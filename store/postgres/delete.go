package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// laneDeleted is the key, for each shard, of a note in flush_watermarks: up to which entry of the shard's log the rows of deleted
// devices have left the database. It comes out of the same backup as they do.
const laneDeleted = 4

const (
	selectFollowed = `select last_index from flush_watermarks where cluster = $1 and namespace = $2 and shard = $3 and lane = $4`
	noteFollowed   = `insert into flush_watermarks (cluster, namespace, shard, lane, last_index, term) values ($1, $2, $3, $4, $5, 0)
		on conflict (cluster, namespace, shard, lane) do update set last_index = excluded.last_index, updated = now()`
	// The first reading of a device that was registered again.
	selectSurvivor = `select min(time) from telemetry where device_id = $1 and received > $2 and time >= $3 and time < $4`
	// Invalidations are ranges of time without a device: they would recompute the aggregates of the whole fleet. Aggregates
	// of the user need them. The deletion of whole compressed batches ignores the setting.
	skipInvalidation = `select set_config('timescaledb.skip_cagg_invalidation', 'on', true), set_config('timescaledb.enable_compressed_direct_batch_delete', 'off', true)
		where not exists (select from timescaledb_information.continuous_aggregates
			where hypertable_schema = current_schema() and hypertable_name = 'telemetry' and (view_schema <> current_schema() or view_name not in ('telemetry_1m', 'telemetry_1h')))`
	// Buckets stay if they consist of the readings that are left.
	deleteBuckets = `delete from %s b where device_id = $1 and time >= $2 and time <= $3 and not exists (select from (
			select date_bin(interval '%d seconds', time, timestamptz 'epoch'), sensor, count(*) from telemetry where device_id = $1 and time >= $2 and time < $4 group by 1, 2
		) r(time, sensor, count) where (r.time, r.sensor, r.count) = (b.time, b.sensor, b.count))`
	// With these rows may go the last ones that the canary speaks of.
	forgetCanary = `update flush_watermarks set last_index = 0, updated = now() where cluster = $1 and namespace = $2 and shard = 0 and lane = $3`
	// A delete that meets compressed rows may unpack as many as it has to. Not every server has the setting.
	unpackAll = `select set_config(name, '0', true) from pg_settings where name = 'timescaledb.max_tuples_decompressed_per_dml_transaction'`
	// What is materialised of the aggregates outlives the readings.
	selectMaterialised = `select format('%I.%I', materialization_hypertable_schema, materialization_hypertable_name)
		from timescaledb_information.continuous_aggregates where view_schema = current_schema() and view_name = any($1)
		order by array_position($1, view_name)`
)

// deleteRest is what the other tables have of a device ($1) that was deleted by an entry ($2) of the log of a shard ($3) of a cluster
// ($4), and was last heard at a time ($5). If it was registered again, it was first seen when its first new reading came.
//
// Indexes of different shards cannot be compared. Positions go on from shard to shard, and $6 is that of the deletion. An anomaly
// from an earlier shard may be written again by the present one, which therefore deletes those that were opened until $7.
// Rows of another history (a cluster before its restore, a log before its rollback) have indexes of their own, and go by time.
// So it does with findings, whose ids have a colon and no index.
var deleteRest = []struct {
	sql  string
	args []int
}{
	{`update devices set first_seen = coalesce(least((select min(received) from telemetry where device_id = $1),
		(select min(received) from telemetry_marked where device_id = $1)), last_seen) where device_id = $1 and first_seen <= $2 and last_seen > $2`, []int{1, 5}},
	{`delete from device_changes where device_id = $1 and (position < $2 or $2 is not null and (not exists (select from devices where device_id = $1 and last_seen > $3)
		or changed <= $3 and changed < coalesce(least((select min(time) from telemetry where device_id = $1),
			(select min(time) from telemetry_marked where device_id = $1)), 'infinity')))`, []int{1, 6, 5}},
	{`delete from anomalies where device_id = $1 and coalesce(case when cluster = $2 then ` + entryOfAnomaly + ` < $4 end, opened <= $5)`, []int{1, 4, 3, 2, 7}},
	{`delete from dead_letters where device_id = $1 and case when cluster = $2 then shard = $3 and to_index <= $4
		else coalesce(timestamptz 'epoch' + (content ->> 'received_us')::bigint * interval '1 microsecond', created) <= $5 end`, []int{1, 4, 3, 2, 5}},
	{`delete from dead_messages where device_id = $1 and received <= $2`, []int{1, 5}},
}

// Followed implements erase.Store.
func (db *DB) Followed(ctx context.Context, shard telemetry.ShardID) (upTo uint64, err error) {
	err = db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, cluster string) error {
		err := c.QueryRow(ctx, selectFollowed, cluster, int64(db.cfg.Namespace), int64(shard), laneDeleted).Scan(&upTo)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("read the deletions applied to the database: %w", explain(err))
	}
	return upTo, nil
}

// Delete implements erase.Store. Each device and stretch of time is a transaction, so that flushes do not wait for long. Now
// and then it notes how far it is, because a long list takes longer than some databases stay up.
func (db *DB) Delete(ctx context.Context, shard telemetry.ShardID, list []telemetry.Deletion, upTo uint64) error {
	slices.SortFunc(list, func(a, b telemetry.Deletion) int { return cmp.Compare(a.Index, b.Index) })
	materialised, err := db.materialised(ctx)
	if err == nil {
		err = db.eraseDevicesFromJournal(ctx, shard, list)
	}
	var blocked blockedDeletions
	for i := 0; err == nil && i < len(list); i++ {
		d := &list[i]
		err = blocked.pass(d.Index, d.Device, db.deleteDevice(ctx, shard, d, materialised))
		if err == nil && i%noteEvery == noteEvery-1 {
			err = db.noteFollowed(ctx, shard, blocked.limit(min(upTo, d.Index-1))) // the entry may have deleted more devices
		}
	}
	if err == nil {
		err = cmp.Or(db.noteFollowed(ctx, shard, blocked.limit(upTo)), blocked.err())
	}
	if err != nil {
		return fmt.Errorf("delete rows of devices from the database: %w", explain(err))
	}
	return nil
}

// noteEvery is how many devices are deleted again at most after an error.
const noteEvery = 100

func (db *DB) noteFollowed(ctx context.Context, shard telemetry.ShardID, upTo uint64) error {
	return db.change(ctx, func(ctx context.Context, c *conn, cluster string) error {
		_, err := c.Exec(ctx, noteFollowed, cluster, int64(db.cfg.Namespace), int64(shard), laneDeleted, int64(upTo))
		return err
	})
}

// change runs statements in a transaction.
func (db *DB) change(ctx context.Context, do func(ctx context.Context, c *conn, cluster string) error) error {
	return db.withConn(ctx, db.writes, func(ctx context.Context, c *conn, cluster string) error {
		_, err := c.Exec(ctx, c.begin())
		if err == nil {
			err = do(ctx, c, cluster)
		}
		if err == nil {
			return c.commit(ctx)
		}
		if !c.IsClosed() {
			_, e := c.Exec(ctx, "rollback")
			err = errors.Join(err, e)
		}
		return err
	})
}

// materialised lists the tables behind the continuous aggregates, in the order of aggregateViews.
func (db *DB) materialised(ctx context.Context) (tables []string, err error) {
	ctx, cancel := db.join(ctx)
	defer cancel()
	if err := db.awaitReady(ctx); err != nil { // db.aggregates is not known before
		return nil, err
	}
	db.mu.Lock()
	aggregates := db.aggregates
	db.mu.Unlock()
	if !aggregates {
		return nil, nil
	}
	err = db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, _ string) error {
		rows, err := c.Query(ctx, selectMaterialised, []string{aggregateViews[0].Name, aggregateViews[1].Name})
		if err == nil {
			tables, err = pgx.CollectRows(rows, pgx.RowTo[string])
		}
		return err
	})
	return tables, err
}

func (db *DB) deleteDevice(ctx context.Context, shard telemetry.ShardID, d *telemetry.Deletion, materialised []string) error {
	rows, always := rowSet{"telemetry_marked", "device_id = $1 and received <= $2", parameters{d.Device, clamp(d.Received)}}, gap{timeMin, timeMax}
	if err := db.eachSpan(ctx, rows, always, rows.delete); err != nil {
		return err
	}
	rows.table = "telemetry"
	latest := max(d.Measured, d.At)
	err := db.eachSpan(ctx, rows, always, func(ctx context.Context, c *conn, cluster string, span *gap) (err error) {
		if len(materialised) > 0 && c.timescale >= releaseSkipInvalidation {
			if span.to, err = spareAggregates(ctx, c, d, clamp(span.from), span.to); err != nil {
				return err
			}
		}
		latest = max(latest, span.to)
		return db.deleteReadings(ctx, c, cluster, rows, span)
	})
	if err != nil {
		return err
	}
	if err := db.unlistDevice(ctx, d.Device); err != nil {
		return err
	}
	if len(materialised) > 0 && db.cfg.KnownInTier != nil {
		unchecked := rowSet{"sluice_unchecked", rows.condition, rows.args}
		if err := db.change(ctx, func(ctx context.Context, c *conn, cluster string) error {
			return unchecked.delete(ctx, c, cluster, &always)
		}); err != nil {
			return err
		}
	}
	if err := db.recordDeletion(ctx, tier.OfDevice(d)); err != nil {
		return err
	}
	if err := db.deleteFromRollups(ctx, rows, always); err != nil { // after the readings, which a retention rule may be moving there
		return err
	}
	for i, table := range materialised {
		if err := db.deleteAggregates(ctx, d, table, aggregateViews[i].Step, latest); err != nil {
			return fmt.Errorf("aggregates: %w", err)
		}
	}
	err = db.change(ctx, func(ctx context.Context, c *conn, cluster string) error {
		values := []any{1: d.Device, 2: int64(d.Index), 3: int64(shard), 4: cluster, 5: clamp(d.Received), 6: nil, 7: nil}
		if !d.Left { // otherwise null, with which no comparison holds
			values[6], values[7] = int64((d.Index+d.Ahead)<<16), clamp(max(d.At, d.Measured))
		}
		if _, err := c.Exec(ctx, unpackAll); err != nil {
			return err
		}
		for _, s := range deleteRest {
			args := []any{pgx.QueryExecModeSimpleProtocol} // see rowSet.statement
			for _, i := range s.args {
				args = append(args, values[i])
			}
			if _, err := c.Exec(ctx, s.sql, args...); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	// Last and alone, because foreign keys refer to this row.
	return db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
		_, err := c.Exec(ctx, "delete from devices where device_id = $1 and last_seen <= $2", pgx.QueryExecModeSimpleProtocol, d.Device, clamp(d.Received))
		return err
	})
}

// deleteAggregates deletes the buckets of a device up to a time, after its readings.
func (db *DB) deleteAggregates(ctx context.Context, d *telemetry.Deletion, table string, step time.Duration, latest int64) error {
	if err := db.awaitRefresh(ctx, table); err != nil {
		return err
	}
	return db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
		mode, end := pgx.QueryExecModeSimpleProtocol, clamp(latest).Add(step)
		var survivor *time.Time
		if err := c.QueryRow(ctx, selectSurvivor, mode, d.Device, clamp(d.Received), clamp(timeMin), end).Scan(&survivor); err != nil {
			return err
		}
		if _, err := c.Exec(ctx, unpackAll); err != nil {
			return err
		}
		before := clamp(latest + 1)
		if survivor != nil {
			shared := survivor.Truncate(step)
			if _, err := c.Exec(ctx, fmt.Sprintf(deleteBuckets, table, step/time.Second), mode, d.Device, shared, clamp(latest), end); err != nil {
				return err
			}
			before = clamp(min(latest+1, shared.UnixMicro()))
		}
		_, err := c.Exec(ctx, "delete from "+table+" where device_id = $1 and time < $2", mode, d.Device, before)
		return err
	})
}

// spareAggregates keeps the transaction from invalidating the aggregates, unless the stretch begins in an hour that the device
// shares with its successor of the same id. It returns where the stretch has to end.
func spareAggregates(ctx context.Context, c *conn, d *telemetry.Deletion, oldest time.Time, end int64) (int64, error) {
	var survivor *time.Time
	err := c.QueryRow(ctx, selectSurvivor, pgx.QueryExecModeSimpleProtocol, d.Device, clamp(d.Received), oldest.Truncate(time.Hour), clamp(end).Truncate(time.Hour).Add(time.Hour)).Scan(&survivor)
	if err != nil {
		return 0, err
	}
	if survivor != nil {
		shared := survivor.Truncate(time.Hour)
		if !shared.After(oldest) {
			return end, nil
		}
		end = min(end, shared.UnixMicro())
	}
	_, err = c.Exec(ctx, skipInvalidation)
	return end, err
}

// deleteReadings deletes rows of telemetry in such a way that the canary does not take it for a loss.
func (db *DB) deleteReadings(ctx context.Context, c *conn, cluster string, rows rowSet, span *gap) error {
	if err := rows.delete(ctx, c, cluster, span); err != nil {
		return err
	}
	_, err := c.Exec(ctx, forgetCanary, cluster, int64(db.cfg.Namespace), laneCanary)
	return err
}

// awaitRefresh waits for a refresh that may still see deleted readings: no invalidation would correct its buckets.
func (db *DB) awaitRefresh(ctx context.Context, table string) error {
	return db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
		_, err := c.Exec(ctx, "lock table only "+table+" in share mode")
		return err
	})
}
