package migration

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/control/agreement"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// pollInterval is the pause between steps that find nothing to do.
	pollInterval = 500 * time.Millisecond
	// alarmAfter is how long a migration may wait without an alarm: it does during every restart of a node.
	alarmAfter = time.Minute
)

// Meta is the meta group.
type Meta interface {
	agreement.Meta
	Sync(context.Context) error
}

// Files is the embedded store.
type Files interface {
	AllSegments(context.Context, telemetry.ShardID) ([]store.Segment, error)
	Followed(context.Context, telemetry.ShardID) (uint64, error)
	CountFeed(ctx context.Context, id telemetry.ShardID, from, upTo uint64) (uint64, error)
	ReadFlushes(ctx context.Context, id telemetry.ShardID, from, upTo uint64, rowsMax int) ([]store.Flush, store.Segment, error)
}

// Config has the node's settings.
type Config struct {
	Self     string          // peer ID
	Database postgres.Config // its URL is empty without store.database
	Keys     secretbox.Keyring
}

// Deps are the other parts of the node.
type Deps struct {
	Meta  Meta
	Nodes *noderpc.Nodes
	Files Files // nil if the node uses a database

	Replicas func() []shard.Source // of this node
	Deciding func() bool           // whether a local leader is proposing a flush
	// InterruptRetention returns once no retention rule is changing files. None starts while the migration is Active.
	InterruptRetention func()
	// Isolated reports whether the cluster is an isolated copy. It may be nil.
	Isolated func() bool
}

// Service is one node's part of a migration. All methods may be called from any goroutine.
type Service struct {
	logger *slog.Logger
	cfg    Config
	deps   Deps

	cached  atomic.Pointer[record]
	copier  atomic.Pointer[copier]
	problem atomic.Pointer[error] // prevents this node from having a copier

	mu      sync.Mutex
	waiting string // the obstacle that this node has seen last as the meta leader
	since   time.Time
}

// New returns a Service that answers other nodes, and copies nothing until Run.
func New(logger *slog.Logger, cfg Config, deps Deps) *Service {
	s := &Service{logger: logger, cfg: cfg, deps: deps}
	reportMethod.Handle(deps.Nodes, s.report)
	return s
}

func (s *Service) record() record {
	st := s.deps.Meta.State()
	if r := s.cached.Load(); r != nil && r.version == st.Settings[Kind].Version {
		return *r
	}
	r := recordOf(st)
	s.cached.Store(&r)
	return r
}

// Active reports whether a migration is under way.
func (s *Service) Active() bool {
	r := s.record()
	return r.copies() || r.Phase == v1.MigrationRestarting
}

// HoldsFlushes implements flush.Migration.
func (s *Service) HoldsFlushes() bool {
	phase := s.record().Phase
	return phase == v1.MigrationSwitching || phase == v1.MigrationRestarting || phase == v1.MigrationDone && s.deps.Files != nil
}

// Switched implements flush.Migration.
func (s *Service) Switched() bool {
	r := s.record()
	return r.switched()
}

// URL returns the address of the database that a migration has switched to, or "" if it was not given one.
func (s *Service) URL() (string, error) {
	r := s.record()
	if !r.switched() || r.Sealed == nil {
		return "", nil
	}
	return s.unseal(&r)
}

var errNoURL = errors.New("store.database is not set: set it, or pass the URL to `sluice database move`")

func (s *Service) unseal(r *record) (string, error) {
	if r.Sealed == nil {
		return "", errNoURL
	}
	url, err := s.cfg.Keys.Open(r.Sealed)
	if err != nil {
		return "", fmt.Errorf("read the database URL of the migration: %w", err)
	}
	return string(url), nil
}

// open connects to a database in the background, and creates its tables if it is the target.
func (s *Service) open(url, target string) (*postgres.DB, error) {
	cfg := s.cfg.Database
	cfg.URL, cfg.Conns = url, shardsAtOnce+2 // reports need a connection during the comparison
	cfg.Retention = 0                        // dropped chunks would fail the comparison
	cfg.TransferTarget = true
	cfg.Cluster = func() string { return s.deps.Meta.State().ClusterID }
	cfg.Admit = func(_ context.Context, identity string) error {
		if own := agreement.Database(identity); !agreement.Same(own, target) {
			return fmt.Errorf("this node connects to %s instead of the target", agreement.Describe(own))
		}
		return nil
	}
	return postgres.Open(s.logger.With("task", "migration"), nil, cfg)
}

// Run takes part in migrations until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { s.drive(ctx) })
	defer running.Wait()
	for s.deps.Files != nil && ctx.Err() == nil {
		changed := s.deps.Meta.Watch()
		if r := s.record(); r.copies() {
			err := s.copyUntilChanged(ctx, r)
			s.problem.Store(&err)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// copyUntilChanged runs a copier until the migration ends or gets another URL.
func (s *Service) copyUntilChanged(ctx context.Context, r record) (err error) {
	url := s.cfg.Database.URL
	if url == "" {
		if url, err = s.unseal(&r); err != nil {
			return err
		}
	}
	db, err := s.open(url, r.Target)
	if err != nil {
		return err
	}
	defer db.Close()
	s.deps.InterruptRetention()
	c := newCopier(s.cfg, s.deps.Files, db, r)
	s.copier.Store(c)
	defer s.copier.Store(nil)
	same := func(now *record) bool {
		return now.copies() && now.Started.Equal(r.Started) && string(now.Sealed) == string(r.Sealed)
	}
	s.while(ctx, same, func(ctx context.Context) { c.run(ctx, s.deps.Replicas) })
	return nil
}

// while calls work with a context that ends when a condition no longer holds.
func (s *Service) while(ctx context.Context, holds func(*record) bool, work func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		for r := s.record(); holds(&r) && retry.Wait(ctx, pollInterval); {
			r = s.record()
		}
	})
	work(ctx)
	cancel()
	watching.Wait()
}

// setWaiting records the current obstacle, or that there is none.
func (s *Service) setWaiting(obstacle error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if obstacle == nil {
		s.waiting = ""
		return
	}
	if s.waiting == "" {
		s.since = time.Now()
	}
	s.waiting = obs.OneLine(obstacle.Error())
}

// Waiting reports whether the migration makes no progress, however briefly.
func (s *Service) Waiting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiting != ""
}

// Alarms reports a migration that has failed or makes no progress.
func (s *Service) Alarms() []string {
	if r := s.record(); r.Phase == v1.MigrationFailed {
		return []string{"the store migration has failed, and the files remain in use: " + r.Failure + "; `sluice database move --cancel` clears this alarm"}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting == "" || time.Since(s.since) < alarmAfter {
		return nil
	}
	return []string{"the store migration is waiting: " + s.waiting}
}
