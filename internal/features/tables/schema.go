package tables

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/store"
)

// ownMark is the comment on a table that Sluice has created, and whose partitions and policies it manages.
const ownMark = "Created by Sluice for a setting of kind table."

const createState = `select pg_advisory_xact_lock(%d, -1);
	create table if not exists sluice_table_positions (target text, writer text, shard integer,
		cursor text not null default '', deletions bigint not null default 0, primary key (target, writer, shard));
	create table if not exists sluice_table_columns (target text, sensor text, name text not null, primary key (target, sensor))`

func (db *database) exists(ctx context.Context, table string) (found bool, err error) {
	err = db.conn.QueryRow(ctx, "select to_regclass($1) is not null", quote(table)).Scan(&found)
	return found, err
}

// prepare needs no right to create or alter unless something is missing.
func (db *database) prepare(ctx context.Context) error {
	return db.alter(ctx, func() error {
		for _, part := range []struct {
			table  string
			create func(context.Context) error
		}{
			{"sluice_table_columns", func(ctx context.Context) error { return db.exec(ctx, fmt.Sprintf(createState, lockClass)) }},
			{db.def.sqlName, db.createTable},
			{db.def.AlertsTable, db.createAlertsTable},
		} {
			if part.table == "" {
				continue
			}
			found, err := db.exists(ctx, part.table)
			if err == nil && !found {
				err = part.create(ctx)
			}
			if err != nil {
				return err
			}
		}
		if err := db.addDeclaredColumns(ctx); err != nil {
			return err
		}
		if err := db.checkLayout(); err != nil {
			return err
		}
		return db.setRetentionPolicy(ctx)
	})
}

// selectServer returns the edition of TimescaleDB, and the owner of the database if a superuser's jobs would not run in it.
const selectServer = `select case when exists (select from pg_extension where extname = 'timescaledb') then current_setting('timescaledb.license') else '' end,
	coalesce((select o.rolname from pg_database d, pg_roles o, pg_roles me
		where d.datname = current_database() and o.oid = d.datdba and me.rolname = current_user and me.rolsuper and not o.rolsuper), '')`

// createTable also resets the positions, so that a table that was dropped is filled again.
func (db *database) createTable(ctx context.Context) error {
	var edition, owner string
	if err := db.conn.QueryRow(ctx, selectServer).Scan(&edition, &owner); err != nil {
		return err
	}
	at, id := quote(db.def.TimeColumn), quote(db.def.DeviceColumn)
	create := fmt.Sprintf("create table %s (%s timestamptz not null, %s text not null, %s jsonb)", db.table, at, id, quote(db.def.OtherColumn))
	hypertable := edition == "timescale" // the Apache edition cannot compress
	var statements []string
	add := func(format string, args ...any) { statements = append(statements, fmt.Sprintf(format, args...)) }
	if hypertable {
		add("%s", create)
		add("select create_hypertable(%s, by_range(%s, interval '1 day'))", literal(db.table), literal(db.def.TimeColumn))
		if owner != "" {
			add("alter table %s owner to %s", db.table, quote(owner))
		}
		add("alter table %s set (timescaledb.compress, timescaledb.compress_segmentby = %s, timescaledb.compress_orderby = %s)", db.table, literal(id), literal(at))
		add("select add_compression_policy(%s, interval '1 day', schedule_interval => interval '1 hour')", literal(db.table))
	} else {
		add("%s partition by range (%s)", create, at)
		add("create index on %s (%s desc)", db.table, at)
	}
	add("create index on %s (%s, %s desc)", db.table, id, at)
	add("comment on table %s is %s", db.table, literal(ownMark))
	add("delete from sluice_table_positions where target = %s", literal(db.def.sqlName))
	add("delete from sluice_table_columns where target = %s", literal(db.def.sqlName))
	return db.exec(ctx, strings.Join(statements, ";\n"))
}

// literal quotes a text for a statement that takes no parameters.
func literal(text string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}

const selectRetention = `select coalesce(max(extract(epoch from (config ->> 'drop_after')::interval)), 0)::bigint from timescaledb_information.jobs
	where proc_name = 'policy_retention' and to_regclass(format('%I.%I', hypertable_schema, hypertable_name)) = to_regclass($1)`

// setRetentionPolicy leaves the policy alone if the setting has no retention, because an operator may have added one.
func (db *database) setRetentionPolicy(ctx context.Context) error {
	if db.def.Retention == "" || db.own && db.partitioned {
		return nil
	}
	if !db.hypertable {
		return errors.New("retention needs a hypertable, or a table that Sluice has created")
	}
	var current, wanted int64
	if db.def.keep != store.Forever {
		wanted = int64(time.Duration(db.def.keep) / time.Second)
	}
	if err := db.conn.QueryRow(ctx, selectRetention, db.table).Scan(&current); err != nil || current == wanted {
		return err
	}
	if err := db.exec(ctx, "select remove_retention_policy($1::text::regclass, if_exists => true)", db.table); err != nil || wanted == 0 {
		return err
	}
	return db.exec(ctx, "select add_retention_policy($1::text::regclass, $2::bigint * interval '1 second')", db.table, wanted)
}
