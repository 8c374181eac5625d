package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
)

func (r *run) createDatabase() (err error) {
	if r.databaseURL = r.cfg.Database; r.databaseURL != "" {
		return nil
	}
	options := pgtest.Options{Programs: r.cfg.Timescale, Settings: []string{"shared_buffers = 16MB", "autovacuum = off"}}
	if r.cfg.Timescale != "" {
		options.Settings = append(options.Settings, "shared_preload_libraries = timescaledb", "timescaledb.telemetry_level = off", "max_worker_processes = 24")
	}
	if r.server, err = pgtest.New(options); err != nil {
		return err
	}
	r.databaseURL = r.server.URL("postgres")
	return nil
}

// sql runs a function on a new connection.
func (r *run) sql(ctx context.Context, do func(*pgx.Conn) error) error {
	conn, err := pgx.Connect(ctx, r.databaseURL)
	if err != nil {
		return fmt.Errorf("connect to the database: %w", err)
	}
	return errors.Join(do(conn), conn.Close(ctx))
}

func (r *run) exec(ctx context.Context, statement string) error {
	return r.sql(ctx, func(conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, statement)
		return err
	})
}

// storedRows returns the items of all kinds in the database.
func (r *run) storedRows(ctx context.Context) (observed, error) {
	rows := observed{}
	return rows, r.sqlWithTier(ctx, func(conn *pgx.Conn) error {
		for _, k := range kinds {
			if k.sql != nil {
				if err := k.sql(ctx, conn, rows); err != nil {
					return fmt.Errorf("read %s: %w", k.name, err)
				}
			}
		}
		return nil
	})
}

// finalRows is storedRows after the nodes were killed: it waits for their last transactions. It is nil without a database.
func (r *run) finalRows(ctx context.Context) (rows observed, err error) {
	if !r.postgres {
		return nil, nil
	}
	if r.databaseDown {
		if err := r.server.Restart(); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, r.server.Stop()) }()
	}
	err = r.retry(ctx, func(ctx context.Context) error {
		return r.sql(ctx, func(conn *pgx.Conn) error {
			var open int
			err := conn.QueryRow(ctx, `select count(*) from pg_stat_activity
				where datname = current_database() and backend_type = 'client backend' and pid <> pg_backend_pid()`).Scan(&open)
			if err == nil && open > 0 {
				err = fmt.Errorf("%d database sessions are still open", open)
			}
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return r.storedRows(ctx)
}

// waitFlushed waits until the database has as many messages as are acknowledged now, while the load continues.
func (r *run) waitFlushed(ctx context.Context) error {
	if !r.postgres || r.databaseDown {
		return nil
	}
	var target uint64
	return r.call(ctx, func(ctx context.Context, cl *client.Client) error {
		st, err := cl.Status(ctx)
		if err == nil {
			err = r.respond(ctx, cl, &st)
		}
		if err != nil {
			return err
		}
		ledger, err := cl.Ledger(ctx)
		if target = cmp.Or(target, ledger.Totals.Applied); err == nil && ledger.Totals.Flushed < target {
			err = fmt.Errorf("%d of %d messages are flushed; alarms: %q", ledger.Totals.Flushed, target, st.Alarms)
		}
		return err
	})
}

func (r *run) stopDatabase(context.Context, int) error {
	r.databaseDown = true
	return r.server.Kill()
}

func (r *run) startDatabase(context.Context, int) error {
	if !r.databaseDown {
		return nil
	}
	r.databaseDown = false
	return r.server.Restart()
}

// sortChunks compresses and merges all chunks under load, without waiting for their end.
func (r *run) sortChunks(ctx context.Context, _ int) error {
	return r.retry(ctx, func(ctx context.Context) error {
		return r.exec(ctx, `call sluice_compress(0, '{"until": "infinity"}')`)
	})
}

func (r *run) canSort() bool {
	return r.cfg.Timescale != "" && r.postgres && !r.databaseDown
}

func (r *run) copyDatabase(context.Context, int) error {
	r.databaseCopied = true
	return r.server.Save()
}

// failOver replaces the database with its copy.
func (r *run) failOver(ctx context.Context, _ int) error {
	r.databaseCopied, r.databaseDown, r.alarmDue = false, false, false // the copy may not know of the rollback
	if !r.logsTruncated {
		return r.server.FailOver() // the logs have every row, so no loss is permitted
	}
	// The nodes must not refill the copy before it is read.
	return frozen(ctx, r.members(), func() error {
		if err := r.server.FailOver(); err != nil {
			return err
		}
		rows, err := r.storedRows(ctx)
		if err != nil {
			return err
		}
		err = r.addDepartedRows(ctx, rows)
		r.model.failOver(rows)
		return err
	})
}
