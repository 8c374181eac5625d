package upgradecheck

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// databaseCheck lists the names of affected objects in a database of version 1.0.
type databaseCheck struct {
	kind, query, message, fix string
	timescale                 bool // it concerns only TimescaleDB
}

var databaseChecks = []databaseCheck{
	{
		kind:    "schema",
		query:   `select version::text from sluice_schema_version where version < 25`,
		message: "The first upgraded node migrates it. With store.manual_migrations, do that yourself before the first restart.",
		fix:     "sluice database migrate CONFIG --database OWNER_URL",
	},
	{
		kind:      "table",
		timescale: true,
		query:     `select name::text from sluice_layout where columnar order by 1`,
		message: "It gets rows instead of columnar batches, also after a rollback, which needs more CPU time, WAL and disk. " +
			"Without that headroom, set store.batch_window on each node as you upgrade it, and finish soon.",
	},
	{
		kind:      "session",
		timescale: true,
		query: `select format('%s (%s %s)', pid, usename, application_name) from pg_stat_activity
			where datname = current_database() and pid <> pg_backend_pid() and application_name <> 'sluice'
				and coalesce(backend_type, 'client backend') = 'client backend' and usename is not null order by pid`,
		message: "A session that began before the first node was upgraded can damage copies of compressed text. Reconnect it after that node.",
		fix:     "psql URL -c 'select pg_terminate_backend(PID)'",
	},
	{
		kind:      "table",
		timescale: true,
		query: `select distinct r.oid::regclass::text from pg_class r
			join pg_namespace n on n.oid = r.relnamespace
			join pg_attribute a on a.attrelid = r.oid and a.attnum > 0 and a.atttypid = 'text'::regtype
			where r.relkind in ('r', 'm') and not r.relispartition and n.nspname !~ '^(pg_|_?timescaledb|information_schema$)'
				and not exists (select from pg_attribute b where b.attrelid = r.oid and b.attnum > 0 and b.attnotnull) order by 1`,
		message: "It may be a copy, because it has text and no NOT NULL column. If it was made from compressed chunks, its text can be damaged: " +
			"create or refresh it again after the upgrade.",
	},
}

func (c *checker) checkDatabase(ctx context.Context) error {
	if c.status.Store != "postgres" || !c.below(feature.Version11) {
		return nil
	}
	if c.Database == "" {
		c.add(Unchecked, "database", nil, "Its schema, columnar tables, open sessions and copied tables need a connection.",
			"sluice cluster upgrade check --database URL")
		return nil
	}
	conn, err := pgx.Connect(ctx, c.Database)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	extensions, err := selectNames(ctx, conn, `select extname::text from pg_extension where extname = 'timescaledb'`)
	if err != nil {
		return err
	}
	return c.inspectDatabase(ctx, conn, len(extensions) > 0)
}

func (c *checker) inspectDatabase(ctx context.Context, conn *pgx.Conn, timescale bool) error {
	var errs []error
	for _, check := range databaseChecks {
		if check.timescale && !timescale {
			continue
		}
		names, err := selectNames(ctx, conn, check.query)
		if err != nil {
			errs = append(errs, fmt.Errorf("list each affected %s: %w", check.kind, err))
		}
		c.addIfAny(Review, check.kind, names, check.message, check.fix)
	}
	return errors.Join(errs...)
}

func selectNames(ctx context.Context, conn *pgx.Conn, query string) ([]string, error) {
	rows, err := conn.Query(ctx, query)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}
