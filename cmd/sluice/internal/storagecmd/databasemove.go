package storagecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

type databaseMoveCmd struct {
	connect.APIFlags
	URL     string `arg:"" optional:"" help:"postgres:// URL of an empty database or schema; default: store.database of the nodes."`
	URLFile string `name:"url-file" type:"path" placeholder:"FILE" help:"Read the URL from a file, to keep its password out of the process list."`
	Confirm bool   `xor:"action" help:"Switch even if the database has refused rows, or would expire readings that the files keep."`
	Status  bool   `xor:"action" help:"Only show the state of the migration."`
	Cancel  bool   `xor:"action" help:"Stop the migration and keep using the files."`
	JSON    bool   `name:"json" help:"Print JSON."`
}

// Help is shown with --help.
func (databaseMoveCmd) Help() string {
	return `The cluster copies its files, compares counts and digests, and then switches to the database. It serves devices and
queries throughout, and continues if this command or a node is interrupted. It cannot switch back.

  sluice database move postgres://sluice:PASSWORD@db.example.com/telemetry`
}

// Run implements kong.
func (c *databaseMoveCmd) Run(ctx context.Context) error {
	if c.URLFile != "" {
		if c.URL != "" {
			return errors.New("pass either a URL or --url-file")
		}
		text, err := os.ReadFile(c.URLFile)
		if err != nil {
			return err
		}
		c.URL = strings.TrimPrefix(string(text), "\ufeff")
	}
	return c.With(func(cl *client.Client) error {
		m, err := c.perform(ctx, cl)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, m)
		}
		printMigration(&m)
		return nil
	})
}

func (c *databaseMoveCmd) perform(ctx context.Context, cl *client.Client) (v1.Migration, error) {
	if c.Cancel {
		if err := cl.CancelMigration(ctx); err != nil {
			return v1.Migration{}, err
		}
	}
	if c.Cancel || c.Status {
		return cl.Migration(ctx)
	}
	meter := progress.Start(c.JSON, "preparing the database")
	defer meter.Stop()
	m, err := cl.StartMigration(ctx, v1.MigrationRequest{URL: c.URL, Confirm: c.Confirm})
	if err != nil {
		return m, err
	}
	return awaitMigration(ctx, cl, m, meter)
}

var migrationSteps = map[v1.MigrationPhase]string{
	v1.MigrationCopying:    "copying rows",
	v1.MigrationVerifying:  "comparing counts and digests",
	v1.MigrationSwitching:  "copying the last rows",
	v1.MigrationRestarting: "switching the nodes one at a time",
}

const (
	migrationPoll = 500 * time.Millisecond
	// migrationSilence is how long the API may be unreachable. Its node restarts at the switch.
	migrationSilence = 5 * time.Minute
)

// awaitMigration shows the progress until the migration ends or needs a decision.
func awaitMigration(ctx context.Context, cl *client.Client, m v1.Migration, meter *progress.Meter) (v1.Migration, error) {
	var shown v1.MigrationPhase
	for heard := time.Now(); ; {
		switch {
		case m.Phase == v1.MigrationDone && (cl.Ready(ctx) == nil || time.Since(heard) > time.Minute):
			return m, nil
		case m.Phase == v1.MigrationFailed:
			return m, fmt.Errorf("the migration has failed, and the files remain in use: %s", m.Failure)
		case m.Phase == v1.MigrationCancelled:
			return m, errors.New("the migration was cancelled")
		case m.NeedsConfirmation:
			return m, fmt.Errorf("the cluster has not switched: %s", m.Waiting)
		}
		showMigration(meter, &m, &shown)
		if !retry.Wait(ctx, migrationPoll) {
			return m, errors.New("interrupted; the migration continues: repeat the command to follow it, or add --cancel")
		}
		if m.Phase == v1.MigrationDone {
			continue
		}
		if next, err := cl.Migration(ctx); err == nil {
			m, heard = next, time.Now()
		} else if m.Waiting = err.Error(); time.Since(heard) > migrationSilence {
			return m, fmt.Errorf("follow the migration, which continues in the cluster: %w", err)
		}
	}
}

func showMigration(meter *progress.Meter, m *v1.Migration, shown *v1.MigrationPhase) {
	if step, ok := migrationSteps[m.Phase]; ok && m.Phase != *shown {
		meter.Step(step)
		*shown = m.Phase
	}
	note := output.Printable(m.Waiting)
	if m.Phase != v1.MigrationCopying {
		meter.Set(0, 0, note)
		return
	}
	total := m.CopiedRows + m.RemainingRows
	meter.Set(int64(m.CopiedRows), int64(total), cmp.Or(note, output.Count(m.CopiedRows)+" of "+output.Count(total)))
}

func printMigration(m *v1.Migration) {
	line := func(show bool, name, format string, args ...any) {
		if show {
			fmt.Fprintf(output.Stdout, "%-11s %s\n", name, output.Printable(fmt.Sprintf(format, args...)))
		}
	}
	done := m.Phase == v1.MigrationDone
	line(true, "migration", "%s", m.Phase)
	line(m.Target != "", "target", "%s", m.Target)
	line(m.CopiedRows > 0 || done, "copied", "%s readings and %s rollups", output.Count(m.Readings), output.Count(m.Rollups))
	line(m.RemainingRows > 0, "remaining", "%s rows", output.Count(m.RemainingRows))
	if v := m.Verified; v != nil {
		line(true, "verified", "%s readings and %s rollups, digest %s", output.Count(v.Readings), output.Count(v.Rollups), v.Digest)
	}
	line(m.Duplicates > 0, "duplicates", "%s readings that the files had twice", output.Count(m.Duplicates))
	line(m.Refused > 0, "refused", "%s rows, see `sluice deadletter list` after the switch", output.Count(m.Refused))
	line(m.Overdue > 0, "overdue", "%s readings that store.retention deletes from the database", output.Count(m.Overdue))
	line(m.Waiting != "", "waiting", "%s", m.Waiting)
	line(m.Failure != "", "failure", "%s", m.Failure)
	line(done, "next", "back up the database and the cluster, then delete the folder store/ in each node's data directory")
	line(done && m.StoredURL, "", "add store.database to the nodes' configuration; a restore or recovery needs it")
}
