package shard

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	purgeCheck = time.Second
	// purgeGrace lets followers and continuous backups read the log before it is cut, and gathers a burst of deletions.
	purgeGrace = 5 * time.Second
	// A round is followed by a pause of purgeRest times its duration, so frequent deletions take a hundredth of the time.
	purgeRest    = 100
	purgeRestMin = 30 * time.Second
	purgeRestMax = 24 * time.Hour
)

// purgedKey holds purgeState.done in the replica's log.
var purgedKey = []byte("purged")

// purgeState is the progress of removing deleted data from the log and the snapshots of a replica.
type purgeState struct {
	done     atomic.Uint64 // index of the latest deletion that is complete
	replaced atomic.Bool   // a leader's snapshot has invalidated done

	// These belong to Host.keepPurging. Later deletions do not move the goal, so that they cannot postpone it.
	goal   uint64
	since  time.Time
	nudged time.Time // see nudgeFloor
}

func (s *Shard) loadPurged() {
	done, _ := s.log.GetUint64(purgedKey) // 0 only repeats the work
	s.purge.done.Store(done)
}

func (s *Shard) purged() uint64 {
	if s.purge.replaced.Load() {
		return 0
	}
	return s.purge.done.Load()
}

func (s *Shard) setPurged(index uint64) error {
	if err := s.log.SetUint64(purgedKey, index); err != nil {
		return fmt.Errorf("record the purge of shard %d: %w", s.id, err)
	}
	s.purge.done.Store(index)
	s.purge.goal = 0
	return nil
}

// purgeDue reports whether the log is no longer needed up to a deletion that has not been purged.
func (h *Host) purgeDue(s *Shard, now time.Time) bool {
	p := &s.purge
	if p.replaced.Load() {
		if p.done.Load() > 0 && s.setPurged(0) != nil {
			return false // the log reports its failure
		}
		p.replaced.Store(false)
	}
	if p.goal == 0 {
		latest := s.machine.LatestDeletion()
		if s.embedded { // so store.erase_delay gathers this work too
			latest = min(latest, h.follower.State(s.id).Followed)
		}
		if latest <= p.done.Load() {
			return false
		}
		p.goal = latest
		p.since = now
	}
	return now.Sub(p.since) >= purgeGrace && min(s.log.Floor(), s.machine.Progress().Durable) >= p.goal
}

// nudgeFloor gives an idle shard something to flush, because with a database only a later commit raises the floor.
func (s *Shard) nudgeFloor(ctx context.Context, now time.Time) {
	p := &s.purge
	waits := !s.embedded && s.log.Floor() < p.goal && s.machine.Progress().Durable >= p.goal
	if !waits || s.Leading() == 0 || now.Sub(p.since) < s.retain.For || now.Sub(p.nudged) < retainSample {
		return
	}
	p.nudged = now
	ctx, cancel := context.WithTimeout(ctx, purgeCheck)
	defer cancel()
	_ = s.request(ctx, machine.Delete(nil, true)) // it deletes no device, and is repeated until the floor has risen
}

// keepPurging removes deleted data from the log and the snapshots until ctx ends. All replicas share a round, as they share
// the files of the log.
func (h *Host) keepPurging(ctx context.Context) {
	ticker := tick.New(purgeCheck)
	defer ticker.Stop()
	var rest time.Time
	pending := map[telemetry.ShardID]bool{} // the replicas with deletions since the last round
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
		}
		began := time.Now()
		var due []*Shard
		for _, s := range h.all() {
			if h.purgeDue(s.Shard, began) {
				due = append(due, s.Shard)
			}
			s.nudgeFloor(ctx, began)
			if s.machine.LatestDeletion() > s.purged() {
				pending[s.id] = true
			} else {
				delete(pending, s.id)
			}
		}
		if began.Before(rest) || h.Load() == background.Replaying {
			continue
		}
		err := h.purgeRound(ctx, due)
		worked := len(due) > 0
		for id := range pending {
			if _, here := h.Shard(id); !here && err == nil { // it has left its entries in the files
				err = h.deps.Log(rpc.GroupOf(id)).Purge(ctx)
				worked = true
				clear(pending)
			}
		}
		if !worked {
			continue
		}
		if err != nil && ctx.Err() == nil {
			h.logger.Warn("cannot remove deleted data from the log and the snapshots, retrying", "err", err)
		}
		rest = time.Now().Add(min(max(purgeRestMin, purgeRest*time.Since(began)), purgeRestMax))
	}
}

// purgeRound replaces the snapshots of some replicas, cuts their logs, and then has the files of the log rewritten.
func (h *Host) purgeRound(ctx context.Context, due []*Shard) error {
	var errs []error
	var cut []*Shard
	for _, s := range due {
		if err := s.replaceSnapshots(ctx); err != nil {
			errs = append(errs, fmt.Errorf("replace the snapshots of shard %d: %w", s.id, err))
			continue
		}
		if first, _ := s.log.Retained(); first == 0 || first >= s.purge.goal {
			cut = append(cut, s)
		}
	}
	if len(cut) == 0 {
		return errors.Join(errs...)
	}
	if err := cut[0].log.Purge(ctx); err != nil {
		return errors.Join(append(errs, fmt.Errorf("purge the log: %w", err))...)
	}
	for _, s := range cut {
		if current, here := h.Shard(s.id); here && current == s {
			errs = append(errs, s.setPurged(s.purge.goal))
		}
	}
	return errors.Join(errs...)
}

// replaceSnapshots takes as many snapshots as are kept, and cuts the log before the deletion.
func (s *Shard) replaceSnapshots(ctx context.Context) error {
	defer s.trail(s.limits.TrailingLogs)
	for range raftgroup.SnapshotsKept {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Millisecond): // the name of a snapshot has only its index and this much of its time
		}
		last, err := s.log.LastIndex()
		if err != nil {
			return err
		}
		s.trail(last - min(last, s.purge.goal) + 1)
		if err := s.snapshot(s.raft); err != nil {
			return err
		}
	}
	return nil
}
