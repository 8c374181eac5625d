package rehearsal

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/dev/relay"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
)

// database is a new database behind a relay that can be cut.
type database struct {
	server      *pgtest.Server
	link        *relay.Relay
	url, direct string // through the relay and without it
	copyURL     string // set by copy
	timescale   string // the version, if the server has the extension
}

func startDatabase(t *testing.T, server string) *database {
	d := &database{}
	var err error
	switch server {
	case "":
		return d
	case "local":
		d.server = pgtest.Start(t, pgtest.Options{Durable: true})
	default:
		d.server, err = pgtest.Connect(server)
		must(t, err)
	}
	d.direct = d.server.Database(t)
	conn, err := pgx.Connect(t.Context(), d.direct)
	must(t, err)
	defer conn.Close(t.Context())
	must(t, conn.QueryRow(t.Context(), `select coalesce(max(default_version), '') from pg_available_extensions
		where name = 'timescaledb' and current_setting('shared_preload_libraries') ~ name`).Scan(&d.timescale))
	d.withTimescale(t, "create extension if not exists timescaledb")
	d.link, d.url, err = relay.ForDatabase(d.direct)
	must(t, err)
	t.Cleanup(d.link.Close)
	return d
}

func (d *database) String() string {
	switch {
	case d.timescale != "":
		return "TimescaleDB " + d.timescale
	case d.url != "":
		return "PostgreSQL"
	}
	return "the embedded store"
}

func (d *database) withTimescale(t *testing.T, statement string) {
	if d.timescale != "" {
		d.server.Exec(t, d.direct, statement)
	}
}

// copy makes the database of the isolated restore. The link must be cut, because a template can have no sessions.
func (d *database) copy(t *testing.T) {
	u, err := url.Parse(d.direct)
	must(t, err)
	name := strings.TrimPrefix(u.Path, "/")
	conn, err := pgx.Connect(t.Context(), d.server.URL("postgres"))
	must(t, err)
	t.Cleanup(func() {
		defer conn.Close(context.Background())
		_, err := conn.Exec(context.Background(), "drop database if exists "+name+"_rehearsal with (force)")
		must(t, err)
	})
	// Pausing cancels the running jobs. Terminated ones would count as crashed, and rest for five minutes.
	d.withTimescale(t, `create table paused as select job_id from timescaledb_information.jobs where scheduled;
		select alter_job(job_id, scheduled => false) from paused`)
	must(t, await(t.Context(), 10*time.Minute, func() error {
		var running bool
		err := conn.QueryRow(t.Context(), `select exists (select from pg_stat_activity where datname = $1 and backend_type like '%]')`, name).Scan(&running)
		if running {
			return errors.New("a job of TimescaleDB is still running")
		}
		return err
	}))
	d.withTimescale(t, "select _timescaledb_functions.stop_background_workers()")
	_, err = conn.Exec(t.Context(), "select pg_terminate_backend(pid, 60000) from pg_stat_activity where datname = $1", name)
	must(t, err)
	_, err = conn.Exec(t.Context(), "create database "+name+"_rehearsal template "+name)
	must(t, err)
	d.withTimescale(t, "select alter_job(job_id, scheduled => true) from paused; drop table paused")
	d.withTimescale(t, "select _timescaledb_functions.start_background_workers()")
	d.copyURL = d.server.URL(name + "_rehearsal")
}
