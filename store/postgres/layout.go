package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// The tables that grow with the messages, in the order of their names.
const (
	tableChanges = iota
	tableReadings
	tableMarked
	tableCount
)

var tableNames = [tableCount]string{"device_changes", "telemetry", "telemetry_marked"}

// cutEvery is how often long chunks are looked for. Devices with a wrong clock create them ahead of time.
const cutEvery = time.Minute

// layouts is the state of all tables. It is not modified once published, and is zero without a columnstore.
type layouts [tableCount]tableLayout

// adapter makes the layouts follow the ingest rate.
type adapter struct {
	current atomic.Pointer[layouts]
	written [tableCount]atomic.Int64 // rows that have not been reported to the database
	batched [tableCount]atomic.Bool  // batches were written since that report, which lets the rate fall

	mu      sync.Mutex // held during a pass
	applied time.Time  // of the last attempt to set a layout
	failed  bool       // whether that attempt failed
}

func (db *DB) layouts() *layouts {
	if l := db.adapter.current.Load(); l != nil {
		return l
	}
	return &layouts{}
}

const selectLayouts = `select l.name, l.rate, l.chunk_max, case when d.hypertable_name is null then '0' else least(l.chunk, l.chunk_max) end,
		l.columnar, l.seconds > 600, (select large_fleet from sluice_refresh),
		(select has_schema_privilege(relowner, '_timescaledb_internal', 'create') from pg_class where oid = 'telemetry'::regclass), l.unsafe_chunks,
		current_setting('max_locks_per_transaction')::int * current_setting('max_connections')::int / $1, (select invalidate_late from sluice_schema_version)
	from sluice_layout l
	left join timescaledb_information.dimensions d on (d.hypertable_schema, d.hypertable_name, d.column_name) = (current_schema(), l.name, l.time_column)
	order by l.name collate "C"`

// loadLayouts reads and publishes the layouts.
func (db *DB) loadLayouts(ctx context.Context, c *conn) (*layouts, error) {
	rows, _ := c.Query(ctx, selectLayouts, locksPerChunk) // CollectRows returns the error
	list, err := pgx.CollectRows(rows, pgx.RowToStructByPos[tableLayout])
	if err != nil {
		return nil, fmt.Errorf("read sluice_layout: %w", err)
	}
	if len(list) != tableCount {
		return nil, fmt.Errorf("sluice_layout has %d rows instead of %d", len(list), tableCount)
	}
	chunks, _ := db.chunks.get(tableReadings, stopsAge) // the monitor lists them
	for i := range list {
		t := &list[i]
		t.merges = c.timescale >= releaseMerge && db.cfg.CompressAfter > 0
		t.crowded = t.countShort(chunks) >= t.ChunksMax
		t.windowed = db.BatchWindow() > 0
		if db.wantsBatches() {
			if t.obstacle, err = db.findObstacle(ctx, c, t); err != nil {
				return nil, err
			}
			t.batches = t.obstacle == ""
		}
		if old := &db.layouts()[i]; old.Chunk > 0 && old.Chunk != t.Chunk {
			db.logger.Info("table layout changed", "table", t.Name, "rows_per_second", int(t.Rate), "chunk", t.Chunk)
		}
		db.m.chunkSeconds.WithLabelValues(t.Name).Set(t.Chunk.Seconds())
	}
	db.adapter.current.Store((*layouts)(list))
	return (*layouts)(list), nil
}

// followRate is the keeper's pass over the layouts.
func (db *DB) followRate() {
	if db.adapter.current.Load() == nil {
		return
	}
	err := db.withConn(db.ctx, db.reads, func(ctx context.Context, c *conn, _ string) error { return db.adapt(ctx, c) })
	if err != nil && db.ctx.Err() == nil && !isUnavailable(err) {
		db.logger.Warn("cannot adapt the chunks to the ingest rate, retrying", "err", obs.OneLine(explain(err).Error()))
	}
}

// adapt reports the rows written by this node, and changes the layouts that differ from their plans.
func (db *DB) adapt(ctx context.Context, c *conn) error {
	a := &db.adapter
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, name := range tableNames {
		if rows := a.written[i].Swap(0); a.batched[i].Swap(false) || rows > 0 {
			if err := c.execCommitted(ctx, "select sluice_count_rows($1, $2), set_config('synchronous_commit', 'off', true)", name, rows); err != nil {
				return fmt.Errorf("report the ingest rate: %w", err)
			}
		}
	}
	db.mu.Lock()
	db.version = c.version // a service may update the extension, and then ends the sessions
	db.mu.Unlock()
	all, err := db.loadLayouts(ctx, c)
	if err != nil || db.cfg.TransferTarget {
		return err
	}
	err = db.noteLargeFleet(ctx, c, &all[tableReadings])
	due, changed := time.Since(a.applied) >= cutEvery, false
	for i := range all {
		t := &all[i]
		if t.Chunk == 0 {
			continue
		}
		chunk := t.plannedChunk()
		// A change that waits for a lock delays queries, so a failed one is not retried at once.
		if due && chunk < t.ChunkMax || chunk != t.Chunk && (due || !a.failed) {
			err = errors.Join(err, setChunk(ctx, c, t, chunk))
			changed = true
		}
		if t.batches != t.Columnar {
			err = errors.Join(err, c.execCommitted(ctx, "select sluice_set_batches($1, $2), set_config('synchronous_commit', 'local', true)", t.Name, t.batches))
			changed = true
		}
	}
	if !changed {
		return err
	}
	a.applied, a.failed = time.Now(), err != nil
	_, failed := db.loadLayouts(ctx, c)
	return errors.Join(err, failed)
}

func setChunk(ctx context.Context, c *conn, t *tableLayout, chunk time.Duration) error {
	const set = "select sluice_set_chunk($1, make_interval(secs => $2), $3), set_config('synchronous_commit', 'local', true)"
	if err := c.execCommitted(ctx, set, t.Name, chunk.Seconds(), chunk < t.ChunkMax && c.timescale >= releaseSplit); err != nil {
		return fmt.Errorf("change the layout of %s: %w", t.Name, err)
	}
	return nil
}

// prepareLayouts runs before the first write and read on a new connection to the database.
func (db *DB) prepareLayouts(ctx context.Context, c *conn, l layout) error {
	ctx, cancel := db.bounded(ctx)
	defer cancel()
	db.chunks.forget()
	var there bool
	if err := c.QueryRow(ctx, "select to_regclass('sluice_layout') is not null").Scan(&there); err != nil {
		return fmt.Errorf("look for sluice_layout: %w", err)
	}
	if !there || l != layoutHypertable {
		db.adapter.current.Store(nil)
		return nil
	}
	all, err := db.loadLayouts(ctx, c)
	if err != nil {
		return err
	}
	for i := range all {
		if t := &all[i]; t.Chunk == 0 {
			db.logger.Warn("table is not compressed", "table", t.Name, "reason", "it is not a hypertable: run sluice_compress_table for it as its owner")
		}
	}
	if err := db.adapt(ctx, c); sqlState(err) == "" {
		return err
	}
	return nil // the keeper retries, and logs the server's error
}
