package million

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/relay"
)

const (
	// simulatedRestart is long enough for the leaders to leave a gap, see package flush.
	simulatedRestart = 12 * time.Second
	// databaseLag is the normal wait of a row: a flush interval of up to three seconds, and a few transactions.
	databaseLag = 5 * time.Second
)

// database is the store of a run with --database. It keeps no connection, because the server restarts.
type database struct {
	url      string
	nodesURL string
	command  string       // restarts the server
	proxy    *relay.Relay // simulates the restart if there is no command
}

func openDatabase(ctx context.Context, cfg *Config) (_ *database, err error) {
	d := &database{url: cfg.Database, nodesURL: cfg.Database, command: cfg.DatabaseRestart}
	conn, err := bench.ConnectEmpty(ctx, d.url)
	if err != nil {
		return nil, err
	}
	if err = conn.Close(ctx); err == nil && d.command == "" {
		d.proxy, d.nodesURL, err = relay.ForDatabase(d.url)
	}
	return d, err
}

func (d *database) close() {
	if d.proxy != nil {
		d.proxy.Close()
	}
}

func (d *database) with(ctx context.Context, do func(*pgx.Conn) error) error {
	conn, err := pgx.Connect(ctx, d.url)
	if err != nil {
		return fmt.Errorf("connect to the database: %w", err)
	}
	return errors.Join(do(conn), conn.Close(ctx))
}

func (d *database) query(ctx context.Context, sql string, into ...any) error {
	return d.with(ctx, func(conn *pgx.Conn) error { return conn.QueryRow(ctx, sql).Scan(into...) })
}

func (r *run) databaseFault(ctx context.Context) fault {
	if r.db.proxy == nil {
		return fault{faultDatabase, "the database server restarts", func() error { return r.restartDatabase(ctx) }}
	}
	return fault{faultDatabase, fmt.Sprintf("simulated restart: database connections are cut and refused for %v", simulatedRestart), func() error {
		r.db.proxy.Away(true)
		defer r.db.proxy.Away(false)
		return sleep(ctx, simulatedRestart)
	}}
}

// restartDatabase runs the command and waits until a new server process accepts connections.
func (r *run) restartDatabase(ctx context.Context) error {
	const started = "select pg_postmaster_start_time()"
	var before, after time.Time
	if err := r.db.query(ctx, started, &before); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, r.cfg.Patience)
	defer cancel()
	if err := runShell(limited, r.db.command); err != nil {
		return fmt.Errorf("--database-restart: %w", err)
	}
	return r.ask(ctx, "wait for the database to restart", func() error {
		if err := r.db.query(ctx, started, &after); err != nil || !after.Equal(before) {
			return err
		}
		return errors.New("--database-restart did not restart the server of --database")
	})
}

// runShell collects the output in a file, because a server that the command starts would keep a pipe open.
func runShell(ctx context.Context, command string) error {
	out, err := os.CreateTemp("", "sluice-bench-")
	if err != nil {
		return err
	}
	defer os.Remove(out.Name())
	defer out.Close()
	cmd := exec.CommandContext(ctx, "sh", "-c", command)
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Run(); err != nil {
		text, _ := os.ReadFile(out.Name()) // only adds detail
		return fmt.Errorf("%w: %s", err, bytes.TrimSpace(text))
	}
	return nil
}

// countInDatabase reads the ledger, and counts the rows once everything is flushed.
func (r *run) countInDatabase(ctx context.Context, a *Audit) error {
	ledger, err := r.clients[0].Ledger(ctx)
	if a.Ledger = ledger.Totals; err != nil {
		return err
	}
	if a.Ledger.Pending > 0 {
		return fmt.Errorf("%d messages are not in the database yet", a.Ledger.Pending)
	}
	t := &Tables{}
	const count = "select (select count(*) from telemetry where device_id not like 'past-%'), (select count(*) from devices), (select count(*) from device_changes)"
	if err := r.db.query(ctx, count, &t.Readings, &t.Devices, &t.Changes); err != nil {
		return fmt.Errorf("count rows: %w", err)
	}
	for _, s := range r.fleet.senders {
		t.expect(&s.schedule, s.acked.Load())
	}
	a.Tables = t
	return nil
}

// Tables counts the rows of the database at the end of a run.
type Tables struct {
	Readings        int64 `json:"telemetry"`
	Devices         int64 `json:"devices"`
	DevicesExpected int64 `json:"devices_expected"`
	Changes         int64 `json:"device_changes"`
	ChangesExpected int64 `json:"device_changes_expected"`
}

// expect adds the devices and attribute changes in the first acked publishes of a connection.
func (t *Tables) expect(c *schedule, acked int64) {
	for device := c.first; device < c.first+c.devices; device++ {
		var signal int64
		for round := int64(0); c.publishOf(device, round) < acked; round++ {
			next := measure(c.seed, device, round).signal
			if round == 0 {
				t.DevicesExpected++
				t.ChangesExpected++ // firmware_version
			}
			if next != signal {
				t.ChangesExpected++
			}
			signal = next
		}
	}
}
