package postgres

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/telemetry"
)

// While the bucket is down, readings that may repeat tiered ones are stored all the same. Queries and the next export omit the
// repeats, but telemetry_1h can only add. Such readings therefore wait in sluice_unchecked until the bucket answers.

const (
	// uncheckedMax bounds the readings of one look-up in the tier.
	uncheckedMax = 5000

	// The tier has no readings after its horizon, so those need not wait.
	insertUnchecked = `with r as (
			select *, time < (select coalesce(max(horizon), '-infinity') from sluice_tier) as waits
			from unnest($1::bigint[], $2::timestamptz[], $3::text[], $4::text[], $5::float8[], $6::timestamptz[]) u(shard, time, device_id, sensor, value, received)
		), waiting as (
			insert into sluice_unchecked (shard, time, device_id, sensor, value, received) select shard, time, device_id, sensor, value, received from r where waits
		)
		select sluice_add_history(array_agg(time), array_agg(device_id), array_agg(sensor), array_agg(value)) from r where not waits`
	selectUnchecked = `select id, shard, time, device_id, sensor, value, received from (select * from sluice_unchecked
		where shard = (select shard from sluice_unchecked order by id limit 1) order by id limit $1) u order by device_id, sensor, time`
	// addChecked removes some readings ($1), and adds the new ones ($2) unless another node was faster or they have been deleted.
	addChecked = `with gone as (delete from sluice_unchecked where id = any($1) returning *)
		select sluice_add_history(array_agg(time), array_agg(device_id), array_agg(sensor), array_agg(value)) from gone g,
			lateral (select from telemetry t where (t.device_id, t.sensor, t.time, t.received) = (g.device_id, g.sensor, g.time, g.received) limit 1) stored
		where id = any($2)`
)

// AggregateUnchecked adds those waiting readings to telemetry_1h that the tier does not have. Any node may call it at any time.
func (db *DB) AggregateUnchecked(ctx context.Context) error {
	for db.cfg.KnownInTier != nil && db.hasAggregates() {
		ids, b, err := db.nextUnchecked(ctx)
		if err != nil || len(ids) == 0 {
			return err
		}
		known, err := db.askTier(ctx, b)
		if err != nil {
			return fmt.Errorf("check the tier for resent readings: %w", err)
		}
		var fresh []int64
		for i, id := range ids {
			if i >= len(known) || !known[i] {
				fresh = append(fresh, id)
			}
		}
		err = db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
			w := &writer{db: db, conn: c}
			if err := w.lockStored(ctx, b.Shard); err != nil {
				return err
			}
			_, err := c.Exec(ctx, addChecked, ids, fresh)
			return err
		})
		if err != nil {
			return fmt.Errorf("aggregate readings from an outage of the tier: %w", err)
		}
	}
	return nil
}

// nextUnchecked returns some waiting readings of one shard, and their IDs.
func (db *DB) nextUnchecked(ctx context.Context) (ids []int64, b *telemetry.Batch, err error) {
	type unchecked struct {
		ID, Shard      int64
		Time           time.Time
		Device, Sensor string
		Value          float64
		Received       time.Time
	}
	var list []unchecked
	err = db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, _ string) (err error) {
		rows, _ := c.Query(ctx, selectUnchecked, uncheckedMax) // CollectRows returns the error
		list, err = pgx.CollectRows(rows, pgx.RowToStructByPos[unchecked])
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("read sluice_unchecked: %w", err)
	}
	b = &telemetry.Batch{}
	for _, u := range list {
		b.Devices = append(b.Devices, u.Device)
		b.Sensors = append(b.Sensors, u.Sensor)
	}
	slices.Sort(b.Sensors)
	b.Sensors = slices.Compact(b.Sensors)
	b.Devices = slices.Compact(b.Devices)
	for _, u := range list {
		device, _ := slices.BinarySearch(b.Devices, u.Device)
		sensor, _ := slices.BinarySearch(b.Sensors, u.Sensor)
		row := telemetry.Row{Device: uint32(device), Sensor: uint32(sensor), Time: u.Time.UnixMicro(), Received: u.Received.UnixMicro(), Value: u.Value}
		b.Shard = telemetry.ShardID(u.Shard)
		b.Rows = append(b.Rows, row)
		ids = append(ids, u.ID)
	}
	return ids, b, nil
}
