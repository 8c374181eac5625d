package shard

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Sessions acts on the sessions of shards that are led here. Only Settled may block.
type Sessions interface {
	// Lead says that this replica leads and has applied everything before its term;
	// filters are those of its durable sessions, givenUp the processes that it takes to
	// be gone. It is called under the machine's lock: what Effects brings later happened
	// after it.
	Lead(id telemetry.ShardID, term uint64, filters []session.FilterChange, givenUp []session.GivenUp)
	// Lost says that it leads no more.
	Lost(id telemetry.ShardID)
	// Effects is what entries of a shard that is led here have brought about.
	Effects(id telemetry.ShardID, e session.Effects)
	// Notices is what entries have to tell clients, in order. It comes from every replica, whether it leads or not.
	Notices(id telemetry.ShardID, list []session.Notice)
	// NoticesEnded says, once a term, that Notices brings nothing more of entries up to an index, not even those that it
	// has left out because they were applied before the last stop or came in a snapshot.
	NoticesEnded(id telemetry.ShardID, index uint64)
	// Hints repeats, every hintEvery, how far the queues of connected clients go.
	Hints(id telemetry.ShardID, hints []session.Hint)
	// Wills are due, or all have a Group; each is offered again until it is reported as sent.
	Wills(id telemetry.ShardID, wills []session.Will)
	// Gone reports whether a process certainly no longer acts for its clients. The
	// caller has led the shard since ledSince, and knows nothing from before.
	Gone(owner session.Owner, ledSince time.Time) bool
	// Unreachable reports whether another node hears the leader of a shard that is silent
	// here. Then the leader lives, and standing for election would only depose it.
	Unreachable(id telemetry.ShardID) bool
	// Settled waits until all nodes know the filters that this leader has announced.
	Settled(ctx context.Context, id telemetry.ShardID) error
	// Resized says that a shard led here is one of count, and has these filters now. It is called under the machine's lock,
	// after every attempt to change the number and before every Lead from then on.
	Resized(id telemetry.ShardID, count uint32, filters []session.FilterChange)
}

// nobody is the Sessions of a host that serves none.
type nobody struct{}

func (nobody) Lead(telemetry.ShardID, uint64, []session.FilterChange, []session.GivenUp) {}
func (nobody) Resized(telemetry.ShardID, uint32, []session.FilterChange)                 {}
func (nobody) Lost(telemetry.ShardID)                                                    {}
func (nobody) Effects(telemetry.ShardID, session.Effects)                                {}
func (nobody) Notices(telemetry.ShardID, []session.Notice)                               {}
func (nobody) NoticesEnded(telemetry.ShardID, uint64)                                    {}
func (nobody) Hints(telemetry.ShardID, []session.Hint)                                   {}
func (nobody) Wills(telemetry.ShardID, []session.Will)                                   {}
func (nobody) Gone(session.Owner, time.Time) bool                                        { return false }
func (nobody) Unreachable(telemetry.ShardID) bool                                        { return false }
func (nobody) Settled(context.Context, telemetry.ShardID) error                          { return nil }

// notify hands notices on, but for those of entries that were applied here before the last stop.
func (s *Shard) notify(list []session.Notice) {
	for len(list) > 0 && list[0].Index() <= s.replayTo {
		list = list[1:]
	}
	if len(list) > 0 {
		s.sessions.Notices(s.id, list)
	}
}

// endNotices tells, as the leader, which notices are of the past. After a stop of all nodes nobody else knows, and a replica
// that catches up on the log would take them for new.
func (s *Shard) endNotices(term uint64) {
	if term == 0 || s.noticesEnded == term {
		return
	}
	s.noticesEnded = term
	if index := max(s.replayTo, s.snapIndex.Load()); index > 0 {
		s.sessions.NoticesEnded(s.id, index)
	}
}

// hintEvery is how often a leader repeats what clients may have missed.
const hintEvery = 2 * time.Second

// sessionTick looks after the sessions of a shard, as its leader.
func (s *Shard) sessionTick(ctx context.Context, now time.Time) {
	term := s.readable.Load()
	s.endNotices(term)
	var owners []session.Owner
	var wills, returned []session.Will
	var hints []session.Hint
	s.machine.Sessions(func(st *session.State) {
		attempt := s.announceResize(st, term)
		defer s.resized.Store(attempt)
		if s.announced != term && term > 0 {
			s.announced, s.ledSince = term, now
			s.sessions.Lead(s.id, term, st.Filters(), st.GivenUp())
		}
		owners, wills, returned = st.Owners(), st.NextWills(), st.NextReturned()
		if now.Sub(s.hinted) >= hintEvery {
			s.hinted = now
			hints = st.Hints()
		}
	})
	if len(hints) > 0 {
		s.sessions.Hints(s.id, hints)
	}
	if len(wills) > 0 {
		s.sessions.Wills(s.id, wills)
	}
	if len(returned) > 0 {
		s.sessions.Wills(s.id, returned)
	}
	var ops [][]byte
	for _, o := range owners {
		if s.sessions.Gone(o, s.ledSince) {
			s.logger.Info("releasing the connections of a lost process", "peer", o.Node, "epoch", o.Epoch)
			ops = append(ops, session.AppendGone(nil, o.Node, o.Epoch))
		}
	}
	if len(ops) == 0 {
		return
	}
	if err := s.request(ctx, session.Request(session.AppendBatch(nil, "", 0, 0, ops))); err != nil {
		s.logger.Debug("cannot advance session timers", "err", err)
	}
}

const (
	willWait = time.Second          // for one whose topic has no leader, for example
	willLook = 2 * time.Millisecond // at first, then less and less often
)

// sendWill has the will of a client sent now, if one is due, and waits for that.
func (s *Shard) sendWill(ctx context.Context, client string) error {
	ctx, cancel := context.WithTimeout(ctx, willWait)
	defer cancel()
	for pause := willLook; ; pause = retry.Next(pause, willLook, willWait) {
		if s.raft.State() != raft.Leader {
			return s.notLeader()
		}
		var w session.Will
		var owed bool
		s.machine.Sessions(func(st *session.State) { w, owed = st.Owed(client) })
		if !owed {
			return nil
		}
		s.sessions.Wills(s.id, []session.Will{w})
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the will of %s: %w", client, ctx.Err())
		case <-time.After(pause):
		}
	}
}

// lostSessions tells that this replica leads no more.
func (s *Shard) lostSessions() {
	if s.announced > 0 {
		s.announced = 0
		s.resized.Store(0)
		s.sessions.Lost(s.id)
	}
}

// Leads reports whether this node leads a shard as far as it can know without
// asking: a deposed leader notices within its lease of a second.
func (h *Host) Leads(id telemetry.ShardID) bool {
	s, ok := h.Shard(id)
	return ok && s.raft.State() == raft.Leader && s.readable.Load() == s.raft.CurrentTerm()
}

// SessionCounts adds up the figures of the sessions of the shards that are led here.
func (h *Host) SessionCounts() (c session.Counts) {
	for _, s := range h.all() {
		if s.raft.State() != raft.Leader {
			continue
		}
		var n session.Counts
		s.machine.Sessions(func(st *session.State) { n = st.Counts() })
		c.Sessions += n.Sessions
		c.Connected += n.Connected
		c.Queued += n.Queued
		c.QueuedBytes += n.QueuedBytes
		c.Retained += n.Retained
		c.RetainedBytes += n.RetainedBytes
		c.Wills += n.Wills
		c.Drops.Full += n.Drops.Full
		c.Drops.Aged += n.Drops.Aged
		c.Drops.Expired += n.Drops.Expired
	}
	return c
}
