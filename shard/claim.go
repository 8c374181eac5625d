package shard

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/telemetry"
)

// Claimer is the part of a SharedStore that records which history its watermarks refer to.
type Claimer interface {
	// Claim compares the log of a leader with the history in the store, and repairs the watermarks if the two have diverged. From
	// then on, reads and writes of the shard fail with store.ErrUnclaimed when the store has another history. verify proves that
	// the caller still leads.
	Claim(ctx context.Context, shard telemetry.ShardID, log lineage.Log, verify func() error) (lineage.Plan, error)
	// Expect allows reads before a Claim, while the watermarks refer to the log. It does not block.
	Expect(shard telemetry.ShardID, log lineage.Log)
	// Claimed is false from such a failure until the next Claim. It does not block.
	Claimed(shard telemetry.ShardID) bool
	// AcceptDivergence removes the lineage.Loss of a shard.
	AcceptDivergence(ctx context.Context, shard telemetry.ShardID) error
}

// claims is the state of a leader's claim on its part of a database.
type claims struct {
	store     Claimer       // nil with the embedded store
	turn      chan struct{} // one claim at a time
	inherited atomic.Uint64 // index that was applied when this replica last became the leader
	held      atomic.Pointer[claim]
}

type claim struct {
	term     uint64
	timeline lineage.ID
	loss     *lineage.Loss
}

// claimed returns the claim of this leadership; nil if there is none, or if the database has revoked it.
func (s *Shard) claimed(term uint64) *claim {
	c := s.claims.held.Load()
	if c == nil || c.term != term || c.timeline != s.machine.Timeline().ID || !s.claims.store.Claimed(s.id) {
		return nil
	}
	return c
}

// claim makes sure that the watermarks in the database refer to this log. The leader of a term calls it before each
// flush; only the first call, and the first after a failover of the database, does any work.
func (s *Shard) claim(ctx context.Context, term uint64) error {
	if s.claims.store == nil {
		return nil
	}
	if term == 0 {
		return s.notLeader()
	}
	timeline, err := s.timeline(ctx, term)
	if err != nil || s.claimed(term) != nil {
		return err
	}
	select {
	case s.claims.turn <- struct{}{}:
		defer func() { <-s.claims.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if s.claimed(term) != nil {
		return nil
	}
	log, err := s.describeLog(term, timeline)
	if err != nil {
		return err
	}
	plan, err := s.claims.store.Claim(ctx, s.id, log, func() error {
		if err := s.Verify(); err != nil || s.Leading() == term {
			return err
		}
		return s.notLeader()
	})
	if err != nil {
		return err
	}
	s.reportClaim(&plan)
	if !plan.Forks.Equal(log.Forks) {
		if _, err := s.Call(ctx, machine.ForksEntry(plan.Forks, log.Flushed.To[telemetry.LaneLive])); err != nil {
			s.claims.held.Store(nil)
			return fmt.Errorf("record the diverged histories of the database: %w", err)
		}
	}
	s.claims.held.Store(&claim{term, timeline.ID, plan.Record.Loss})
	s.flush.Recheck()
	return nil
}

// describeLog describes the log of the leader of a term and its timeline.
func (s *Shard) describeLog(term uint64, timeline lineage.Timeline) (lineage.Log, error) {
	log := lineage.Log{
		History: s.machine.History(), Term: term, Inherited: max(timeline.First, s.Inherited()),
		Flushed: s.machine.Progress().Watermarks, Forks: s.machine.Forks(), Now: time.UnixMicro(s.clock.Micros(time.Now())),
	}
	if log.History.Latest().ID != timeline.ID || s.Leading() != term {
		return log, s.notLeader()
	}
	if c := s.claims.held.Load(); c != nil && c.term == term && c.timeline == 0 {
		log.Inherited = math.MaxUint64 // this leader has flushed without a timeline
	}
	return log, nil
}

// Inherited returns the last entry that this replica had applied when it last became the leader.
func (s *Shard) Inherited() uint64 { return s.claims.inherited.Load() }

// expect prepares a read by a leader that may not have claimed its shard yet.
func (s *Shard) expect(ctx context.Context, term uint64) error {
	if s.claims.store == nil {
		return nil
	}
	timeline, err := s.timeline(ctx, term)
	if err != nil || s.claimed(term) != nil {
		return err
	}
	log, err := s.describeLog(term, timeline)
	if err == nil {
		s.claims.store.Expect(s.id, log)
	}
	return err
}

func (s *Shard) reportClaim(plan *lineage.Plan) {
	switch {
	case plan.Diverged:
		s.metrics.divergences.WithLabelValues(divergedDatabase).Inc()
		s.logger.Error("the database has a different history than the log: watermarks reset to the fork, stored rows are kept", "fork", plan.Fork)
	case plan.Foreign:
		s.logger.Info("the database has rows from another cluster: readings with timestamps up to now are checked for duplicates before they are stored")
	}
}

// read runs a query on the leader. If the database turns out to have another history, it is claimed first.
func read[T any](ctx context.Context, s *Shard, query func() (T, error)) (out T, err error) {
	if err := s.Verify(); err != nil {
		return out, err
	}
	term := s.raft.CurrentTerm()
	if err := s.expect(ctx, term); err != nil {
		return out, err
	}
	out, err = query()
	if !errors.Is(err, store.ErrUnclaimed) {
		return out, err
	}
	if err := s.claim(ctx, term); err != nil {
		return out, err
	}
	return query()
}

const lostAfterFork = "stored readings are kept and new ones are stored, but other changes acknowledged after that entry are lost (unflushed readings, credentials, revocations, deletions, shadows, jobs); repeat them"

// divergence is the alarm for a divergence that no operator has accepted; "" if there is none.
func (s *Shard) divergence() string {
	c := s.claims.held.Load()
	if c == nil || c.loss == nil || c.term != s.Leading() {
		return ""
	}
	at := c.loss.Detected.Format(time.RFC3339)
	if c.loss.Rows {
		return fmt.Sprintf("the database has lost readings of shard %d that no log has, because they were stored before a rollback, restore or recovery (detected at %s): restore the database to a later point, or accept the loss with `sluice shards accept-loss %[1]d`", s.id, at)
	}
	if c.loss.Restored {
		return fmt.Sprintf("the log of shard %d was restored up to entry %d (at %s), but the database shows that the old cluster continued: %s, then run `sluice shards accept-loss %[1]d`", s.id, c.loss.Fork, at, lostAfterFork)
	}
	if c.loss.Concurrent {
		return fmt.Sprintf("a copy of this cluster wrote shard %d to the same database at %s: readings of both are stored, but changes acknowledged by the copy are missing here; stop the copy, then run `sluice shards accept-loss %[1]d`", s.id, at)
	}
	return fmt.Sprintf("the log of shard %d was rolled back to entry %d (detected at %s), and the database has a later history: %s, then run `sluice shards accept-loss %[1]d`", s.id, c.loss.Fork, at, lostAfterFork)
}

// acceptLoss accepts rows that the store has lost and a divergence; device.ErrNotFound if there is neither.
func (s *Shard) acceptLoss(ctx context.Context) error {
	err := s.flush.AcceptLoss()
	c := s.claims.held.Load()
	if s.divergence() == "" || err != nil && !errors.Is(err, device.ErrNotFound) {
		return err
	}
	if err := s.claims.store.AcceptDivergence(ctx, s.id); err != nil {
		return err
	}
	s.claims.held.CompareAndSwap(c, &claim{term: c.term, timeline: c.timeline})
	return nil
}
