package postgres

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// blocksSuperuserJobs is the first version that runs a superuser's jobs only in a superuser's database (timescale/timescaledb#11213).
const blocksSuperuserJobs = "2.32.2"

// selectOwnerChange returns the statement that lets the jobs run, or "" if they may.
const selectOwnerChange = `select coalesce(min(format('ALTER DATABASE %I OWNER TO %I', d.datname, tables.rolname)), '')
	from pg_database d, pg_class t, pg_roles tables, pg_roles owner
	where d.datname = current_database() and t.oid = 'telemetry'::regclass and tables.oid = t.relowner and owner.oid = d.datdba
		and tables.rolsuper and not owner.rolsuper`

func superuserAlarms(ctx context.Context, c *conn) ([]alarm.Alarm, error) {
	if !atLeast(c.version, blocksSuperuserJobs) {
		return nil, nil
	}
	var change string
	if err := c.QueryRow(ctx, selectOwnerChange).Scan(&change); err != nil {
		return nil, fmt.Errorf("compare the owners of the tables and the database: %w", err)
	}
	if change == "" {
		return nil, nil
	}
	return []alarm.Alarm{alarm.Newf(alarm.DatabaseSchedulerDown, "",
		"database: nothing is compressed, aggregated or expired, because a superuser owns the tables, but not the database: "+
			"run %s, and then sluice database migrate", change)}, nil
}
