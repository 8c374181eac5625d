package shard

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/commands"
	"github.com/sluice-iot/sluice/device/jobs"
	"github.com/sluice-iot/sluice/device/session"
	"github.com/sluice-iot/sluice/device/shadow"
	"github.com/sluice-iot/sluice/internal/hold"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

const (
	// firstClaimTimeout is how long devices wait after a restart of the cluster for a database that could reveal a rollback.
	firstClaimTimeout = time.Second
	// releaseSlice is the part of a leader's tick that the release of a hold may take.
	releaseSlice = 100 * time.Millisecond
)

// holdSource is an optional part of the source of rules.
type holdSource interface {
	// Hold returns the hold of the cluster as this node knows it. It does not block.
	Hold() hold.Record
	// RolledBack begins a hold, unless one covers a rollback that was detected at a time.
	RolledBack(ctx context.Context, detected time.Time) error
}

// holdWatch is what a replica knows of rollbacks.
type holdWatch struct {
	// compared is set once the replica has followed another leader, or has tried to compare its log with the database.
	compared atomic.Bool
	reported time.Time // the latest detection that the cluster knows of; owned by lead
	after    time.Time // of the next attempt; owned by lead
}

func (s *Shard) holdSource() holdSource {
	source, _ := s.rules.source.(holdSource)
	if s.feature == nil || s.feature() < feature.Version12 {
		return nil
	}
	return source
}

// noteLeader is called in each tick. A rollback restarts all replicas, so the first leader after it is the one that checks.
func (s *Shard) noteLeader() {
	if leader := s.raft.Leader(); leader != "" && leader != s.self {
		s.hold.compared.Store(true)
	}
}

// awaitsHold reports whether a component must not serve devices yet, because the shard may be about to begin a hold.
func (s *Shard) awaitsHold(kind device.Kind) bool {
	if kind != commands.Kind && kind != jobs.Kind && kind != shadow.Kind && kind != session.Kind {
		return false
	}
	source := s.holdSource()
	if source == nil || s.hold.compared.Load() {
		return false
	}
	return s.claims.store != nil || source.Hold().Before() != 0
}

// useHold reports a rollback that the database has revealed, and brings the shard in line with the hold of the cluster.
func (s *Shard) useHold(ctx context.Context, now time.Time) {
	defer s.hold.compared.Store(true)
	source := s.holdSource()
	if source == nil || now.Before(s.hold.after) {
		return
	}
	if !s.hold.compared.Load() {
		bounded, cancel := context.WithTimeout(ctx, firstClaimTimeout)
		_ = s.claim(bounded, s.Leading()) // the first flush retries, and reports the error
		cancel()
	}
	err := s.reportRollback(ctx, source)
	if err == nil && s.machine.HoldRequest(source.Hold()) != nil {
		err = s.followHold(ctx, source)
	}
	if err != nil {
		s.hold.after = now.Add(sensorsRetry)
		s.logger.Debug("hold not applied yet", "err", err)
	}
}

func (s *Shard) reportRollback(ctx context.Context, source holdSource) error {
	c := s.claims.held.Load()
	if c == nil || c.loss == nil || c.loss.Restored || c.loss.Concurrent || c.loss.Rows || c.loss.Detected.Equal(s.hold.reported) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sensorsRetry)
	defer cancel()
	if err := source.RolledBack(ctx, c.loss.Detected); err != nil {
		return err
	}
	s.hold.reported = c.loss.Detected
	return nil
}

func (s *Shard) followHold(ctx context.Context, source holdSource) error {
	bounded, cancel := context.WithTimeout(ctx, sensorsTimeout)
	defer cancel()
	if err := s.rules.source.Refresh(bounded); err != nil { // a node that lags must not undo the change of an earlier leader
		return err
	}
	for began := time.Now(); time.Since(began) < releaseSlice; {
		request := s.machine.HoldRequest(source.Hold())
		if request == nil {
			break
		}
		if err := s.request(ctx, request); err != nil {
			return err
		}
	}
	return nil
}
