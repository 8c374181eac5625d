package migration

import (
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/agreement"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/store/postgres"
)

// drive advances the phases while this node leads the meta group.
func (s *Service) drive(ctx context.Context) {
	for s.reseal(ctx) != nil && retry.Wait(ctx, pollInterval) {
	}
	for ctx.Err() == nil {
		changed := s.deps.Meta.Watch()
		var poll <-chan time.Time
		var obstacle error
		if s.Active() {
			if s.deps.Meta.IsLeader() {
				obstacle = s.advance(ctx, s.record())
			}
			poll = time.After(pollInterval)
		}
		s.setWaiting(obstacle)
		select {
		case <-ctx.Done():
		case <-changed:
		case <-poll:
		}
	}
}

// reseal encrypts the URL with the current cluster secret during a rotation.
func (s *Service) reseal(ctx context.Context) error {
	r := s.record()
	c := r.command()
	text, _ := s.cfg.Keys.Reseal(c.Text) // unchanged without a URL, or if the nodes that need it will report the error
	if text == c.Text {
		return nil
	}
	c.Text = text
	return s.commit(ctx, c)
}

// advance enters the next phase if the current one is complete.
func (s *Service) advance(ctx context.Context, r record) error {
	switch r.Phase {
	case v1.MigrationCopying:
		v := s.survey(ctx, &r, false)
		if err := v.obstacle(&r); err != nil || !v.caughtUp {
			return err
		}
		return s.enter(ctx, r, v1.MigrationVerifying)
	case v1.MigrationVerifying:
		return s.verify(ctx, r)
	case v1.MigrationSwitching:
		if err := s.switchStore(ctx, r); err != nil {
			// Flushes must not wait for an operator, and the database may change until the next attempt.
			return errors.Join(err, s.enter(ctx, r, v1.MigrationCopying))
		}
	case v1.MigrationRestarting:
		if !s.survey(ctx, &r, false).files {
			return s.enter(ctx, r, v1.MigrationDone)
		}
	}
	return nil
}

func (s *Service) enter(ctx context.Context, r record, phase v1.MigrationPhase) error {
	r.Phase = phase
	if err := s.commit(ctx, r.command()); err != nil {
		return fmt.Errorf("enter phase %s: %w", phase, err)
	}
	s.logger.Info("store migration has entered a new phase", "phase", phase)
	return nil
}

// verify compares the database with the files.
func (s *Service) verify(ctx context.Context, r record) (err error) {
	c := s.copier.Load()
	if c == nil {
		return s.enter(ctx, r, v1.MigrationCopying) // whose survey names the cause
	}
	var files, tables postgres.Contents
	current := func(now *record) bool { return now.version == r.version && s.deps.Meta.IsLeader() }
	s.while(ctx, current, func(ctx context.Context) {
		if files, tables, err = c.db.CheckTransfers(ctx); err == nil && files != tables {
			files, tables, err = c.db.CheckTransfers(ctx) // a scan can miss a chunk that is being compressed
		}
	})
	if err != nil {
		return errors.Join(err, s.enter(ctx, r, v1.MigrationCopying))
	}
	if files != tables {
		r.Failure = fmt.Sprintf("the files had %v, but the database has %v: remove any trigger, retention job or other writer, "+
			"and repeat the migration with an empty database", files, tables)
		return s.enter(ctx, r, v1.MigrationFailed)
	}
	r.Verified = &v1.MigrationCheck{Readings: tables.Readings, Rollups: tables.Rollups, Digest: fmt.Sprintf("%016x", tables.Digest)}
	return s.enter(ctx, r, v1.MigrationSwitching)
}

// switchPatience is how long an obstacle may hold up the flushes. It outlasts an election, which should not cost another scan.
const switchPatience = 30 * time.Second

// switchStore makes the database the cluster's store, once no node flushes and the last flushes are copied.
func (s *Service) switchStore(ctx context.Context, r record) error {
	for unobstructed := time.Now(); s.record().version == r.version && s.deps.Meta.IsLeader(); {
		st := s.deps.Meta.State()
		v := s.survey(ctx, &r, false)
		if v.ready(&r) {
			v = s.survey(ctx, &r, true)
		}
		if v.ready(&r) {
			return s.commitSwitch(ctx, st, r, v.totals)
		}
		if obstacle := v.obstacle(&r); obstacle == nil {
			unobstructed = time.Now()
		} else if time.Since(unobstructed) > switchPatience {
			return obstacle
		}
		if !retry.Wait(ctx, pollInterval/4) {
			break
		}
	}
	return nil
}

func (v *survey) ready(r *record) bool { return v.holding && v.complete && v.obstacle(r) == nil }

// commitSwitch changes the phase and the store in one entry, which fails if the migration has been cancelled.
func (s *Service) commitSwitch(ctx context.Context, st *meta.State, r record, totals v1.MigrationTotals) error {
	r.Phase, r.Totals = v1.MigrationRestarting, totals
	both := meta.Guarded{Expect: st.Decisions, Commands: []meta.Command{r.command(), meta.SetStore{Expect: agreement.Files, Store: r.Target}}}
	if err := s.commit(ctx, both); err != nil {
		return fmt.Errorf("switch the store: %w", err)
	}
	s.logger.Info("the cluster has switched to the database", "store", agreement.Describe(r.Target), "readings", totals.Readings)
	return nil
}
