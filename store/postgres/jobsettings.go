package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Compression ends with a truncate, and retention drops tables. Both wait for a pg_dump, and
// queries queue behind them. A job has no settings of its own: it takes those of its owner, the
// owner of the tables, and of the database.
const (
	// jobLockTimeout is well below the lock timeout of queries.
	jobLockTimeout = "3s"

	// selectAlter builds the statement that sets $1 to $2: for the whole database if $3 asks for
	// that and this role owns it, else for the owner of the tables in it. An existing value stays.
	selectAlter = `select case when $3 and pg_has_role(d.datdba, 'usage') then format('alter database %I set %s = %L', d.datname, $1::text, $2::text)
			else format('alter role %s in database %I set %s = %L', t.relowner::regrole, d.datname, $1::text, $2::text) end
		from pg_database d, pg_class t where d.datname = current_database() and t.oid = 'telemetry'::regclass and not exists (
			select from pg_db_role_setting s, unnest(s.setconfig) setting
			where s.setdatabase in (0, d.oid) and s.setrole in (0, t.relowner) and split_part(setting, '=', 1) = $1)`
)

// applyJobSettings keeps the jobs from blocking queries, and turns off the features with wrong results. A role that may not change the settings
// gets a warning.
func (db *DB) applyJobSettings(ctx context.Context, tx pgx.Tx, version string) error {
	r := parseRelease(version)
	for _, s := range []struct {
		name, value  string
		database, on bool
	}{
		{"lock_timeout", jobLockTimeout, false, true},
		{"timescaledb.compress_truncate_behaviour", "truncate_or_delete", true, r >= releaseDeleteAfterCompression},
		// A skip scan takes the first of a segment's overlapping batches, so DISTINCT ON returns the wrong row.
		{"timescaledb.enable_compressed_skipscan", "off", true, r >= releaseDirectCompression && db.wantsBatches()},
		{"timescaledb.enable_parallel_chunk_append", "off", true, r < releaseParallelExclusion},
		{"timescaledb.enable_deferred_chunk_append", "off", true, version == repeatsRows},
	} {
		if !s.on {
			continue
		}
		err := pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
			var alter string
			err := tx.QueryRow(ctx, selectAlter, s.name, s.value, s.database).Scan(&alter)
			if errors.Is(err, pgx.ErrNoRows) {
				return nil
			}
			if err == nil {
				_, err = tx.Exec(ctx, alter)
			}
			return err
		})
		if sqlState(err) == codePrivilege {
			db.logger.Warn("cannot change a setting that TimescaleDB's jobs or queries need: set it for the database", "setting", s.name, "value", s.value, "err", err)
		} else if err != nil {
			return fmt.Errorf("set %s for TimescaleDB's jobs: %w", s.name, err)
		}
	}
	return nil
}
