package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/agreement"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/store/postgres"
)

const (
	// clockMargin exceeds the difference between the clocks of healthy nodes.
	clockMargin = time.Minute
	// beginTimeout includes creating the tables.
	beginTimeout = 30 * time.Second
)

// requestError adds an error kind of the API to a message.
type requestError struct{ cause, kind error }

func (e requestError) Error() string   { return e.cause.Error() }
func (e requestError) Unwrap() []error { return []error{e.cause, e.kind} }

func conflict(format string, args ...any) error {
	return requestError{fmt.Errorf(format, args...), v1.ErrConflict}
}

// errUsed refuses a database that nodes of this cluster have flushed to, as the first release allowed beside the files.
var errUsed = errors.New("this cluster has already written to that database: use an empty database or schema")

// Status returns the progress of the move.
func (s *Service) Status(ctx context.Context) (v1.Migration, error) {
	r := s.record()
	out := v1.Migration{Phase: r.Phase, Verified: r.Verified, MigrationTotals: r.Totals, Failure: r.Failure}
	if r.Phase != v1.MigrationNone {
		out.Target, out.StoredURL = agreement.Describe(r.Target), r.Sealed != nil
	}
	if r.copies() {
		v := s.survey(ctx, &r, false)
		out.MigrationTotals = v.totals
		if obstacle := v.obstacle(&r); obstacle != nil {
			out.Waiting = obs.OneLine(obstacle.Error())
			out.NeedsConfirmation = errors.Is(obstacle, errUnconfirmed)
		}
	}
	return out, nil
}

// Start begins a migration, or updates the one under way, without waiting for it. It may be repeated.
func (s *Service) Start(ctx context.Context, q v1.MigrationRequest) (v1.Migration, error) {
	err := s.change(ctx, func(r *record) error {
		r.Confirmed = q.Confirm || r.Confirmed && r.copies()
		if q.URL == "" && (r.copies() || r.switched()) {
			return nil
		}
		return s.aim(ctx, r, strings.TrimSpace(q.URL))
	})
	if err != nil {
		return v1.Migration{}, err
	}
	return s.Status(ctx)
}

// aim points a migration at the database with a URL, or at that of the configuration.
func (s *Service) aim(ctx context.Context, r *record, given string) error {
	ctx, cancel := context.WithTimeout(ctx, beginTimeout)
	defer cancel()
	if current := s.deps.Meta.State().Store; current != agreement.Files && current != "" && !r.switched() {
		return conflict("the cluster already stores its rows in %s", agreement.Describe(current))
	}
	url := cmp.Or(given, s.cfg.Database.URL)
	target, err := s.identify(ctx, url)
	if err != nil {
		return requestError{err, v1.ErrInvalid}
	}
	switch same := agreement.Same(target, r.Target); {
	case r.switched() && !same:
		return conflict("the cluster has already moved to %s", agreement.Describe(r.Target))
	case r.copies() && !same:
		return conflict("a migration to %s is under way: cancel it first", agreement.Describe(r.Target))
	case !r.switched() && !r.copies():
		if err := s.begin(ctx, r, url, target); err != nil {
			return err
		}
	}
	if old, _ := s.unseal(r); given != "" && given != old { // an unreadable URL is replaced
		if r.Sealed, err = s.cfg.Keys.Seal([]byte(given)); err != nil {
			return conflict("%w: set store.database on all nodes instead", err)
		}
	}
	return nil
}

// identify connects to a database, and returns its name in the words of meta.SetStore.
func (s *Service) identify(ctx context.Context, url string) (string, error) {
	if url == "" {
		return "", errNoURL
	}
	if !strings.HasPrefix(url, "postgres://") && !strings.HasPrefix(url, "postgresql://") {
		return "", errors.New("the database must be given as a postgres:// URL")
	}
	cfg := s.cfg.Database
	cfg.URL = url
	identity, err := postgres.Identity(ctx, cfg)
	if err != nil {
		return "", fmt.Errorf("connect to the database: %s", err.Error()) // not wrapped: a wrong URL is no reason to retry
	}
	if s.deps.Isolated != nil && s.deps.Isolated() {
		if err := agreement.CheckRehearsal(identity); err != nil {
			return "", err
		}
	}
	return agreement.Database(identity), nil
}

// begin checks the target and replaces the record by that of a new migration, which continues an earlier one's copy.
func (s *Service) begin(ctx context.Context, r *record, url, target string) error {
	db, err := s.open(url, target)
	if err != nil {
		return requestError{err, v1.ErrInvalid}
	}
	defer db.Close()
	found, err := db.Occupancy(ctx)
	switch {
	case err != nil:
		return conflict("%s", err.Error())
	case found.Flushed:
		return conflict("%w", errUsed)
	case found.Readings && !found.Transferred:
		return conflict("%s already has readings: use an empty database or schema", agreement.Describe(target))
	}
	next := record{Phase: v1.MigrationCopying, Target: target, Started: clock.Now().UTC(), Confirmed: r.Confirmed, version: r.version}
	if !found.Transferred {
		next.DistinctBefore = next.Started.Add(-clockMargin).UnixMicro()
	} else if agreement.Same(target, r.Target) {
		next.DistinctBefore = r.DistinctBefore
	}
	*r = next
	return nil
}

// Follow starts a migration to the database that all nodes are configured with, unless one was cancelled or has failed.
// It returns false if the database has flushes of this cluster, and must therefore become its store without a migration.
func (s *Service) Follow(ctx context.Context, target string) (handled bool) {
	if r := s.record(); r.copies() || agreement.Same(r.Target, target) {
		return true
	}
	_, err := s.Start(ctx, v1.MigrationRequest{})
	if errors.Is(err, errUsed) && s.record().Phase == v1.MigrationNone {
		return false
	}
	if err != nil {
		s.logger.Warn("cannot start the migration to the configured database", "err", err)
	}
	return true
}

// Cancel returns ErrConflict after the switch, and ErrNotFound if there has been no migration.
func (s *Service) Cancel(ctx context.Context) error {
	return s.change(ctx, func(r *record) error {
		switch {
		case r.switched():
			return conflict("the cluster has already switched to the database, and cannot return to files")
		case r.Phase == v1.MigrationNone:
			return fmt.Errorf("store migration: %w", v1.ErrNotFound)
		}
		r.Phase, r.Sealed, r.Failure = v1.MigrationCancelled, nil, ""
		return nil
	})
}

// change edits the latest record, and again if the phase has advanced meanwhile.
func (s *Service) change(ctx context.Context, edit func(*record) error) error {
	for {
		err := s.deps.Meta.Sync(ctx)
		if err == nil {
			r := s.record()
			if err := edit(&r); err != nil {
				return err
			}
			err = s.commit(ctx, r.command())
		}
		if err == nil {
			return nil
		}
		if !errors.Is(err, meta.ErrVersion) {
			return requestError{fmt.Errorf("update the store migration: %w", err), v1.ErrUnavailable}
		}
	}
}

// commit returns once the local state has the change.
func (s *Service) commit(ctx context.Context, c meta.Command) error {
	if err := s.deps.Meta.Propose(ctx, c); err != nil {
		return err
	}
	return s.deps.Meta.Sync(ctx)
}
