package shard

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/shard/device"
)

// firstClaimTimeout is how long devices wait after a restart of the cluster for a database that could reveal a rollback.
const firstClaimTimeout = time.Second

// HoldPolicy connects the shards to the hold of the cluster. The zero value disables holds.
type HoldPolicy struct {
	// Begin begins a hold, unless one covers a rollback that was detected at a time.
	Begin func(ctx context.Context, detected time.Time) error
	// Withholds lists the components that must not serve devices before their shard has begun the hold.
	Withholds []device.Kind
	// Active reports whether the cluster has a hold. It must not block.
	Active func(*meta.State) bool
}

// holdWatch is what a replica knows of rollbacks.
type holdWatch struct {
	HoldPolicy

	// compared is set once the replica has followed another leader, or has tried to compare its log with the database.
	compared atomic.Bool
	reported time.Time // the latest detection that the cluster knows of; owned by lead
	after    time.Time // of the next attempt; owned by lead
}

// noteLeader is called in each tick. A rollback restarts all replicas, so the first leader after it is the one that checks.
func (s *Shard) noteLeader() {
	if leader := s.raft.Leader(); leader != "" && leader != s.self {
		s.hold.compared.Store(true)
	}
}

// awaitsHold reports whether a component must not serve devices yet, because the shard may be about to begin a hold.
func (s *Shard) awaitsHold(kind device.Kind) bool {
	if !slices.Contains(s.hold.Withholds, kind) {
		return false
	}
	if s.hold.compared.Load() {
		return false
	}
	return s.claims.store != nil || s.hold.Active(s.copier.state())
}

// checkRollback reports a rollback that the database has revealed. The cluster then begins a hold.
func (s *Shard) checkRollback(ctx context.Context, now time.Time) {
	if s.hold.Begin == nil || now.Before(s.hold.after) {
		return
	}
	if !s.hold.compared.Load() {
		bounded, cancel := context.WithTimeout(ctx, firstClaimTimeout)
		_ = s.claim(bounded, s.Leading()) // the first flush retries, and reports the error
		cancel()
	}
	if err := s.reportRollback(ctx); err != nil {
		s.hold.after = now.Add(refreshRetry)
		s.logger.Debug("rollback not reported yet", "err", err)
	}
}

func (s *Shard) reportRollback(ctx context.Context) error {
	c := s.claims.held.Load()
	if c == nil || c.loss == nil || c.loss.Restored || c.loss.Concurrent || c.loss.Rows || c.loss.Detected.Equal(s.hold.reported) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, refreshRetry)
	defer cancel()
	if err := s.hold.Begin(ctx, c.loss.Detected); err != nil {
		return err
	}
	s.hold.reported = c.loss.Detected
	return nil
}
