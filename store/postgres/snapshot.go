package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
)

// beginSnapshot plans each query for its values, because a generic plan knows neither the chunks
// nor the limit. Compiling a query takes longer than reading a page.
const beginSnapshot = "begin isolation level repeatable read read only; set local plan_cache_mode = force_custom_plan; set local jit = off"

// snapshotAttempts bounds the retries of a read whose chunks are being converted.
const snapshotAttempts = 5

var errConverted = fmt.Errorf("%w: chunks were compressed or decompressed during the query, retry it", store.ErrUnavailable)

// snapshot is withConn for reads that belong together. It may call read several times.
func (db *DB) snapshot(ctx context.Context, read func(ctx context.Context, c *conn, cluster string) error) error {
	return db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, cluster string) error {
		begin := beginSnapshot + c.limits
		if db.cfg.KnownInTier != nil { // see sluice_tier_drop; the lock must precede the snapshot, and so any SELECT
			begin = beginSnapshot + "; lock table sluice_tier_deleted in access share mode" + c.limits
		}
		for attempt := 1; ; attempt++ {
			err := pgx.BeginTxFunc(ctx, c.Conn, pgx.TxOptions{BeginQuery: begin}, func(pgx.Tx) error {
				if err := read(ctx, c, cluster); err != nil {
					return err
				}
				return db.checkChunks(ctx, c)
			})
			if !errors.Is(err, errConverted) || attempt == snapshotAttempts {
				return err
			}
		}
	})
}

// Compression and decompression move rows to another table and truncate or drop the first. An
// older snapshot then finds them in neither. It still sees the old row of pg_class, whereas
// pg_relation_filenode tells the present state. Rows that were deleted instead leave no such trace, but the job renames its fence.
const (
	selectConverted = `select array(select oid from pg_class where relnamespace = to_regnamespace('_timescaledb_internal') and relkind = 'r'
		and relfilenode is distinct from pg_relation_filenode(oid)), exists (select from pg_class
		where relname ~ '^sluice_fence_' and relkind = 'r' and relnamespace = to_regnamespace(current_schema()) and to_regclass(quote_ident(relname)) is null)`
	// The transaction holds a lock on each chunk that it has read.
	selectWasRead = `select exists (select from pg_locks where pid = pg_backend_pid() and (relation = any($1)
		or relation in (select relid::oid from _timescaledb_catalog.compression_settings where compress_relid::oid = any($1))))`
)

// checkChunks returns errConverted if the transaction may have missed rows.
func (db *DB) checkChunks(ctx context.Context, c *conn) error {
	if c.timescale == 0 {
		return nil
	}
	var tables []uint32
	var fenced bool
	if err := c.QueryRow(ctx, selectConverted).Scan(&tables, &fenced); err != nil {
		return fmt.Errorf("look for converted chunks: %w", err)
	}
	read := len(tables) > 0
	if read && db.catalogs().batches {
		if err := c.QueryRow(ctx, selectWasRead, tables).Scan(&read); err != nil {
			return fmt.Errorf("look for converted chunks: %w", err)
		}
	}
	if fenced && !read {
		if err := c.QueryRow(ctx, "select sluice_missed_rows()").Scan(&read); err != nil {
			return fmt.Errorf("look for rows that were compressed: %w", err)
		}
	}
	if read {
		return errConverted
	}
	return nil
}
