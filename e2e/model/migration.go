package model

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// The arguments of migrate.
const (
	undisturbed = iota
	killOneWhileCopying
	killAllWhileCopying
	killAllWhileSwitching
	resizeAndDeleteWhileCopying
	disturbances
)

// migrate moves from the embedded store to a database under load. No loss is permitted.
func (r *run) migrate(ctx context.Context, disturbance int) error {
	if err := r.createDatabase(); err != nil {
		return err
	}
	err := r.call(ctx, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.StartMigration(ctx, v1.MigrationRequest{URL: r.databaseURL})
		return err
	})
	if err != nil {
		return err
	}
	if err := r.disturbMigration(ctx, disturbance); err != nil {
		return err
	}
	if err := r.awaitMigration(ctx, func(*v1.Migration) bool { return false }); err != nil {
		return err
	}
	if err := r.pauseLoad(); err != nil { // the next load has the kinds of a database
		return err
	}
	r.postgres, r.logsTruncated = true, true
	r.backups, r.snapshot = nil, nil // they would return to the files
	if err := r.waitStable(ctx); err != nil {
		return err
	}
	return r.retry(ctx, r.addConstraint)
}

func (r *run) disturbMigration(ctx context.Context, disturbance int) error {
	err := r.awaitMigration(ctx, func(m *v1.Migration) bool {
		if disturbance == killAllWhileSwitching {
			return m.Verified != nil
		}
		return m.CopiedRows > m.RemainingRows/4
	})
	switch {
	case err != nil || disturbance == undisturbed:
		return err
	case disturbance == killOneWhileCopying:
		return r.killOne(ctx, 0)
	case disturbance == resizeAndDeleteWhileCopying:
		if err := r.deleteDevice(ctx, 0); err != nil {
			return err
		}
		return r.resize(ctx, r.shards%shardsMax+1)
	}
	return r.killAll(ctx, 0)
}

// awaitMigration waits until the migration meets a condition or is done.
func (r *run) awaitMigration(ctx context.Context, reached func(*v1.Migration) bool) error {
	return r.call(ctx, func(ctx context.Context, cl *client.Client) error {
		m, err := cl.Migration(ctx)
		switch {
		case err != nil:
			return err
		case m.Phase == v1.MigrationFailed || m.NeedsConfirmation:
			return permanent{fmt.Errorf("the migration has stopped: %+v", m)}
		case m.Phase != v1.MigrationDone && !reached(&m):
			return fmt.Errorf("the migration is in progress: %+v", m)
		}
		r.cfg.Logger.Info("migration", "phase", m.Phase, "copied", m.CopiedRows, "remaining", m.RemainingRows)
		return nil
	})
}

// migrated reports whether the cluster uses a database that its configuration files lack.
func (r *run) migrated() bool { return r.postgres && !r.plan.Postgres }
