package shard

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// Package raftgroup sees to it that a shard has a leader. Here is what only shards have: replicas
// that should lead, so that the leaderships are spread evenly, and nodes that give all away.

const (
	balanceEvery  = 2 * time.Second
	transfersTick = 2 // leaderships that are moved in that time
)

// HandOverAll gives every leadership of this node to other replicas, before the
// node stops or while it drains. What could not be handed over is reported; it
// costs an election, nothing else.
func (h *Host) HandOverAll(ctx context.Context) error {
	h.mu.Lock()
	h.draining = true
	h.mu.Unlock()
	var errs []error
	for _, s := range h.all() {
		if ctx.Err() != nil {
			return errors.Join(append(errs, ctx.Err())...)
		}
		errs = append(errs, s.raft.Transfer(ctx))
	}
	return errors.Join(errs...)
}

// leads is called when a replica here has won an election. A draining node gives the
// leadership away again: its peers may not know yet that it drains, and hand shards to
// their preferred replicas.
func (h *Host) leads(s *Shard) {
	h.mu.RLock()
	draining := h.draining
	h.mu.RUnlock()
	if draining {
		h.groups.Go(func() {
			if err := s.raft.Transfer(context.WithoutCancel(h.ctx)); err != nil {
				s.logger.Debug("cannot transfer leadership away from draining node", "err", err)
			}
		})
	}
}

func (h *Host) isDraining(peer string) bool { return h.deps.Draining != nil && h.deps.Draining(peer) }

// balance hands leaderships to the replicas that should have them, a few at a
// time.
func (h *Host) balance(ctx context.Context) {
	h.mu.RLock()
	draining := h.draining
	h.mu.RUnlock()
	if draining || h.groups.BadDisk() {
		return
	}
	moved := 0
	for _, s := range h.all() {
		p := s.replica().Preferred
		if moved == transfersTick || p == "" || p == h.cfg.Self || s.raft.State() != raft.Leader || s.readable.Load() == 0 ||
			!h.deps.Transport.Connected(p) || h.isDraining(p) || !slices.Contains(s.raft.Voters(), p) || !s.sharesHistory(p) ||
			s.flush.WritingWindow() || h.deps.Unfit != nil && h.deps.Unfit(p) {
			continue
		}
		moved++
		if !s.raft.Near(p) {
			continue // it will be asked again
		}
		if err := s.raft.TransferTo(ctx, p); err != nil {
			s.logger.Debug("cannot transfer leadership", "peer", p, "err", err)
		}
	}
}

// PeerDown replaces a dead peer as the leader of its shards. It returns at once.
func (h *Host) PeerDown(peer string) { h.groups.PeerDown(peer) }

// RowsCorrupted tells the host that the answer of Deps.CorruptRows has changed for a shard, so that it
// says so at once.
func (h *Host) RowsCorrupted(id telemetry.ShardID) {
	if s, ok := h.Shard(id); ok {
		s.raft.Recheck()
	}
}

// Corrupt lists the corrupt snapshots of replicas that run, until they have been
// replaced.
func (h *Host) Corrupt() []error { return h.groups.Corrupt() }

// Verify returns nil when this replica leads now and has applied everything
// acknowledged before the call: what is read after it is not stale.
func (s *Shard) Verify() error {
	if s.raft.Verify() != nil {
		return s.notLeader()
	}
	return nil
}

// RespondAtOnce answers questions that need neither the store nor a quorum; for any other
// it returns false. It never blocks, so it can run where frames are read.
func (h *Host) RespondAtOnce(_ uint32, question []byte) ([]byte, bool) {
	if len(question) == 0 || question[0] != rpc.Raft {
		return nil, false
	}
	return rpc.AppendResponse(nil, h.groups.Respond(question[1:]), nil), true
}

// askRaft is raftgroup.Deps.Ask.
func (h *Host) askRaft(ctx context.Context, peer string, request []byte) ([]byte, error) {
	b, err := h.deps.Ask(ctx, peer, 0, append([]byte{rpc.Raft}, request...))
	if err != nil {
		return nil, err
	}
	return rpc.ReadResponse(0, b)
}

// Leadership counts the replicas of a node that lead, and those that know no leader.
type Leadership struct{ Leading, Leaderless int }

// Leadership asks no other node.
func (h *Host) Leadership() (out Leadership) {
	for _, s := range h.all() {
		if s.raft.State() == raft.Leader {
			out.Leading++
		} else if s.raft.Leader() == "" {
			out.Leaderless++
		}
	}
	return out
}

// Led yields the machines of the shards that this node leads, each with the time in microseconds.
func (h *Host) Led() iter.Seq2[*machine.Machine, int64] {
	return func(yield func(*machine.Machine, int64) bool) {
		for _, s := range h.all() {
			if s.raft.State() == raft.Leader && !yield(s.machine, s.clock.Micros(time.Now())) {
				return
			}
		}
	}
}
