package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// A COPY with direct compression that has waited for another session to create a chunk takes that chunk for empty, and does not mark
// it as partial (timescale/timescaledb#11384). Queries then skip the plain rows of the other session. Writers therefore create chunks
// before their transaction, and the keeper repairs the chunks of releases that did not.

// ensureBatchChunks creates the chunks into which a batch may be written with direct compression.
func (w *writer) ensureBatchChunks(ctx context.Context, b *telemetry.Batch) error {
	for table := range tableCount {
		period, batched := w.batchPeriod(table)
		if !batched || w.layouts[table].Chunk == 0 {
			continue
		}
		hours := map[int64]bool{}
		eachTime(b, func(of int, t int64) {
			if of == table {
				hours[store.HourOf(t)] = true
			}
		})
		known, _ := w.db.chunks.get(table, chunkListAge)
		var missing []int64
		for _, hour := range slices.Sorted(maps.Keys(hours)) {
			for _, t := range []int64{hour, hour + hourMicros - 1} { // an outline has only one time of each hour
				if _, found := locate(known, t); !found && hour < period.to && hour+hourMicros > period.from {
					missing = append(missing, t)
				}
			}
		}
		if len(missing) == 0 {
			continue
		}
		if err := w.db.createWideChunks(ctx, w.conn, table, &w.layouts[table], missing, time.Now().UnixMicro()); err != nil {
			return fmt.Errorf("create chunks of %s: %w", tableNames[table], err)
		}
	}
	return nil
}

// selectSuspects lists the compressed chunks (status bit 1) that are not partial (bit 8), but have space for plain rows.
const selectSuspects = `
	select hypertable_name, primary_dimension, chunk::text
	from timescaledb_information.chunks, to_regclass(format('%I.%I', chunk_schema, chunk_name)) chunk
	where case when hypertable_schema = current_schema() and hypertable_name = any($1) and is_compressed and pg_relation_size(chunk) > 0
		then _timescaledb_functions.chunk_status(chunk) & 9 = 1 end`

// suspect is a chunk that may have hidden rows.
type suspect struct{ Table, TimeColumn, Chunk string }

// revealRows makes hidden rows visible.
func (db *DB) revealRows(ctx context.Context) error {
	if db.layouts()[tableReadings].Chunk == 0 {
		return nil
	}
	var suspects []suspect
	err := db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, _ string) (err error) {
		if c.timescale < releaseDirectCompression {
			return nil
		}
		rows, _ := c.Query(ctx, selectSuspects, tableNames[:]) // CollectRows returns the error
		suspects, err = pgx.CollectRows(rows, pgx.RowToStructByPos[suspect])
		return err
	})
	for i := 0; err == nil && i < len(suspects); i++ {
		err = db.change(ctx, func(ctx context.Context, c *conn, _ string) error { return db.reveal(ctx, c, suspects[i]) })
	}
	if err != nil {
		return fmt.Errorf("find rows that compressed chunks hide: %w", err)
	}
	return nil
}

// reveal runs in a transaction. The only way to mark a chunk as partial without owning it is to insert a plain row, so it inserts one
// for the empty device ID, which no device has, and deletes it again.
func (db *DB) reveal(ctx context.Context, c *conn, s suspect) error {
	column := pgx.Identifier{s.TimeColumn}.Sanitize()
	rows, _ := c.Query(ctx, fmt.Sprintf(`insert into %s select (jsonb_populate_record(hidden, '{"device_id":""}')).*
		from (select * from only %s limit 1) plain, jsonb_populate_record(null::%[1]s, to_jsonb(plain)) hidden returning %[3]s`, s.Table, s.Chunk, column))
	times, err := pgx.CollectRows(rows, pgx.RowTo[time.Time])
	if err != nil || len(times) == 0 {
		return err
	}
	if _, err := c.Exec(ctx, fmt.Sprintf("delete from %s where device_id = '' and %s = $1", s.Table, column), times[0]); err != nil {
		return err
	}
	if s.Table == tableNames[tableReadings] { // their buckets may have been stored without them
		_, err = c.Exec(ctx, fmt.Sprintf(`select sluice_mark_stale(array_agg(hour), array_agg(device_id)) from (
			select distinct date_trunc('hour', time, 'UTC') as hour, device_id from only %s where time < sluice_late_before()) hours`, s.Chunk))
	}
	if err == nil {
		db.logger.Warn("a compressed chunk has hidden some of its rows, which are visible again", "table", s.Table, "chunk", s.Chunk)
	}
	return err
}

// recountsPerRound bounds the work of one round of maintenance, because each recount reads an hour of all devices.
const recountsPerRound = 12

// recountHours repairs the buckets that were stored while rows were hidden, although a later write has revealed those rows. The
// migration has listed the first hours of the chunks that existed before it.
func (db *DB) recountHours(ctx context.Context) error {
	db.mu.Lock()
	more := db.aggregates
	db.mu.Unlock()
	for i := 0; more && i < recountsPerRound; i++ {
		err := db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
			return c.QueryRow(ctx, "select sluice_recount_hour()").Scan(&more)
		})
		if err != nil {
			return fmt.Errorf("compare the first hour of a chunk with its buckets: %w", err)
		}
	}
	return nil
}
