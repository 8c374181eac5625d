package storagecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/node"
)

// DatabaseCmd is the command "sluice database".
type DatabaseCmd struct {
	Move       databaseMoveCmd       `cmd:"" role:"admin" help:"Move a running cluster from the embedded store to PostgreSQL or TimescaleDB."`
	DraftTable databaseDraftTableCmd `cmd:"" role:"viewer" help:"Print the setting of a wide table for the stored sensors of some devices."`
	DraftView  databaseDraftViewCmd  `cmd:"" role:"viewer" help:"Print the setting of a wide SQL view for the stored sensors of some devices."`
	Migrate    databaseMigrateCmd    `cmd:"" help:"Create or update the tables and TimescaleDB jobs as their owner; for use with store.manual_migrations."`
	Check      databaseCheckCmd      `cmd:"" help:"Test a newer version of TimescaleDB in a scratch schema, and let the nodes write compressed batches to it."`
}

// ownerFlags select the database of a node, with the role that owns its tables.
type ownerFlags struct {
	File     string `arg:"" type:"path" help:"Configuration file (YAML) of a node."`
	Database string `help:"postgres:// URL for the role that owns the tables; default: store.database."`
}

func (f *ownerFlags) load() (node.Config, error) {
	cfg, err := node.LoadConfig(f.File, os.Environ(), nil)
	cfg.Store.Database = cmp.Or(f.Database, cfg.Store.Database)
	if err == nil && cfg.Store.Database == "" {
		err = errors.New("no database configured: set store.database, or pass the owner's URL with --database")
	}
	return cfg, err
}

type databaseCheckCmd struct{ ownerFlags }

func (c *databaseCheckCmd) Run(ctx context.Context) error {
	cfg, err := c.load()
	if err != nil {
		return err
	}
	version, err := node.CheckDatabase(ctx, slog.New(slog.DiscardHandler), cfg, func(step string, err error) {
		if err != nil {
			fmt.Fprintf(output.Stdout, "FAILED  %s: %s\n", step, output.Printable(err.Error()))
		} else {
			fmt.Fprintln(output.Stdout, "ok     ", step)
		}
	})
	if err != nil {
		return fmt.Errorf("database: %w", err)
	}
	fmt.Fprintf(output.Stdout, "TimescaleDB %s has passed, and the nodes now trust it and its patch releases\n", version)
	return nil
}

type databaseMigrateCmd struct {
	ownerFlags
	DryRun bool `help:"Change nothing. List the pending migrations, and the objects of users that they, the retention or the tier affect."`
}

func (c *databaseMigrateCmd) Run(ctx context.Context) error {
	cfg, err := c.load()
	if err != nil {
		return err
	}
	if c.DryRun {
		return reviewMigration(ctx, &cfg)
	}
	_, err = progress.Working(false, "migrating the database", func() (any, error) {
		return nil, node.Migrate(ctx, slog.New(slog.NewTextHandler(os.Stderr, nil)), cfg)
	})
	if err != nil {
		return fmt.Errorf("database: %w", err)
	}
	fmt.Fprintln(output.Stdout, "the database is up to date")
	return nil
}

func reviewMigration(ctx context.Context, cfg *node.Config) error {
	review, err := node.ReviewMigration(ctx, slog.New(slog.DiscardHandler), *cfg)
	if err != nil {
		return fmt.Errorf("database: %w", err)
	}
	fmt.Fprintln(output.Stdout, "pending migrations:", cmp.Or(strings.Join(review.Pending, ", "), "none"))
	for _, effect := range review.Effects {
		fmt.Fprintln(output.Stdout, "warning:", output.Printable(effect))
	}
	if len(review.Obstacles) > 0 {
		return fmt.Errorf("the migration would fail: %s", strings.Join(review.Obstacles, "; "))
	}
	return nil
}
