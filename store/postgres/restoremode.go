package postgres

import (
	"context"
	"errors"
	"fmt"
)

// A session in which TimescaleDB is inactive writes to the parent table of the hypertable, which
// no other session reads, and finds no readings. That is so in restore mode, and when the
// library is not loaded. A session keeps the mode that it began in, and a pooler may hand out
// such a session at any time, so every transaction begins with guardActive.

// codeInactive is the SQLSTATE of guardActive: our own, in the class "operator intervention".
const codeInactive = "57S01"

// guardActive fails unless TimescaleDB is active, in this session and, if the role may see that, for new ones.
const guardActive = `do $guard$ declare
	restoring boolean := current_setting('timescaledb.restoring', true);
begin
	if not restoring and has_table_privilege('pg_database', 'select') and has_table_privilege('pg_db_role_setting', 'select') then
		restoring := exists (select from pg_db_role_setting s join pg_database d on d.oid = s.setdatabase, unnest(s.setconfig) setting
			where d.datname = current_database() and s.setrole = 0 and lower(setting) in ('timescaledb.restoring=on', 'timescaledb.restoring=true'));
	end if;
	if restoring then
		raise sqlstate '` + codeInactive + `' using message = 'TimescaleDB is in restore mode: when the restore is complete, run SELECT timescaledb_post_restore() in this database, and make a pooler reconnect';
	elsif restoring is null then
		raise sqlstate '` + codeInactive + `' using message = 'TimescaleDB is installed but not loaded: add it to shared_preload_libraries, and turn timescaledb.disable_load off';
	end if;
end $guard$`

// checkActive runs guardActive outside a transaction.
func (db *DB) checkActive(ctx context.Context, c *conn) error {
	if c.timescale == 0 {
		return nil
	}
	ctx, cancel := db.bounded(ctx)
	defer cancel()
	_, err := c.Exec(ctx, guardActive)
	return err
}

// strandedAlarm reports rows that were written while TimescaleDB was inactive.
const strandedAlarm = "database: the parent table of the hypertable telemetry has readings that queries do not see; " +
	"they were written before timescaledb_post_restore(). Move them as \"Readings in the parent table\" in docs/reference/old-databases.md describes"

var errFound = errors.New("found a row")

// firstRow ends a COPY at its first row.
type firstRow struct{ found bool }

func (w *firstRow) Write([]byte) (int, error) {
	w.found = true
	return 0, errFound
}

// stranded reports whether the parent table has rows. Without a superuser only COPY shows them:
// SELECT FROM ONLY returns nothing.
func (db *DB) stranded(ctx context.Context, c *conn) (bool, error) {
	var size int64
	if err := c.QueryRow(ctx, "select pg_relation_size('telemetry')").Scan(&size); err != nil || size == 0 {
		return false, err
	}
	own, err := db.dial(ctx) // an interrupted COPY closes its connection
	if err != nil {
		return false, err
	}
	defer db.discard(own)
	var w firstRow
	if _, err := own.PgConn().CopyTo(ctx, &w, "copy telemetry (time) to stdout"); err != nil && !w.found {
		return false, fmt.Errorf("read the parent table: %w", err)
	}
	return w.found, nil
}
