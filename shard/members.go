package shard

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/serverid"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// The leader of a shard changes the members of its group, one at a time, until they are
// those of the table. Nothing is remembered from one look to the next: the table and the
// group's configuration say what to do, so a new leader continues where the old one died.
// Only the leader changes the configuration, after the barrier of its term and with one
// goroutine per shard at a time. Each change is decided on the latest configuration, which
// is committed then, and the change of a deposed leader fails.
const (
	membersEvery = 250 * time.Millisecond
	// changesMax bounds the shards whose members one node changes at once.
	changesMax = 4
	// buildsMax bounds the replicas that are built on one node at once: each is
	// a snapshot and a store read from the disks that serve the devices.
	buildsMax = 2
	// buildPatience is how long a replica may be built before another may begin
	// beside it: its leader may be gone.
	buildPatience = time.Minute
	memberAskMax  = time.Second
	changeTimeout = 5 * time.Second // to be taken up by raft
	// lagMax is how many entries a replica may be behind when it becomes a voter:
	// a busy shard never stands still, and that many are sent in a few appends.
	lagMax = 1024
)

// Peers asks other nodes about their replicas.
type Peers interface {
	// Member asks a peer how far its replica of a shard is; with admit, whether
	// it has room to be built one.
	Member(ctx context.Context, peer string, shard telemetry.ShardID, admit bool) (rpc.Membership, error)
	// Rebuild tells a shard's leader that the incarnations of a peer's replica below
	// one are gone, so that it removes the one that is a member.
	Rebuild(ctx context.Context, shard telemetry.ShardID, peer string, below uint32) error
}

// step is one change of a group's members.
type step struct {
	do string // add, promote, remove, resign or settled
	// id is the member's. For add it is the peer, which is then asked for its incarnation.
	id raft.ServerID
}

// steps lists what could be done next, the most urgent first. It is pure. Members that are
// gone for good are removed before others are added, so that the quorum does not depend on
// more absent voters than necessary. Members that only left the table are removed once
// everybody who should vote does.
func steps(servers []raft.Server, want []string, self string, gone func(raft.ServerID) bool) []step {
	members := map[string]raft.Server{}
	for _, srv := range servers {
		p := serverid.Peer(srv.ID)
		members[p] = srv
		if p != self && gone(srv.ID) {
			return []step{{"remove", srv.ID}}
		}
	}
	var out []step
	for _, p := range want {
		if srv, member := members[p]; !member {
			out = append(out, step{"add", raft.ServerID(p)})
		} else if srv.Suffrage != raft.Voter {
			out = append([]step{{"promote", srv.ID}}, out...)
		}
	}
	if len(out) > 0 || len(want) == 0 {
		return out
	}
	for _, srv := range servers {
		if p := serverid.Peer(srv.ID); p != self && !slices.Contains(want, p) {
			return []step{{"remove", srv.ID}}
		}
	}
	if !slices.Contains(want, self) {
		return []step{{"resign", raft.ServerID(self)}} // the next leader removes us
	}
	return []step{{"settled", raft.ServerID(self)}}
}

// nextSteps are those of a shard led here.
func (h *Host) nextSteps(s *hosted, place *Replica) []step {
	return steps(s.raft.Servers(), place.Peers, h.cfg.Self, func(id raft.ServerID) bool {
		peer, n, err := serverid.Parse(id)
		return err == nil && n < h.goneBelow(s.id, peer) || h.evicted(peer) && !slices.Contains(place.Peers, peer)
	})
}

// tendMembers looks at every shard led here.
func (h *Host) tendMembers(ctx context.Context, peers Peers) {
	h.countBuilding()
	var wg sync.WaitGroup
	room := make(chan struct{}, changesMax)
	for _, s := range h.all() {
		if ctx.Err() != nil || s.raft.State() != raft.Leader || s.readable.Load() != s.raft.CurrentTerm() {
			continue
		}
		place := s.replica()
		todo := h.nextSteps(s, place)
		if len(todo) == 0 || todo[0].do == "settled" && !place.Moving {
			continue
		}
		select {
		case room <- struct{}{}:
		case <-ctx.Done():
			continue
		}
		wg.Go(func() {
			defer func() { <-room }()
			h.tend(ctx, s, place, todo, peers)
		})
	}
	wg.Wait()
}

func (h *Host) evicted(peer string) bool { return h.deps.Evicted != nil && h.deps.Evicted(peer) }

// tend carries out the first step that can be.
func (h *Host) tend(ctx context.Context, s *hosted, place *Replica, todo []step, peers Peers) {
	for _, t := range todo {
		done, err := h.take(ctx, s, place, t, peers)
		if err != nil && ctx.Err() == nil {
			s.logger.Warn("cannot change shard membership", "change", t.do, "server", t.id, "err", err)
		}
		if done || err != nil {
			return
		}
	}
}

// take reports whether the step was carried out; false is "not yet".
func (h *Host) take(ctx context.Context, s *hosted, place *Replica, t step, peers Peers) (done bool, err error) {
	id, peer := t.id, serverid.Peer(t.id)
	addr := raft.ServerAddress(peer)
	var change func() raft.Future
	switch t.do {
	case "add":
		if s.Verify() != nil {
			return false, nil // asking makes a broken replica empty its log, so only a proven leader may
		}
		m, ok := h.ask(ctx, peers, peer, s.id, true)
		if !ok || !m.Admitted || m.Incarnation < h.goneBelow(s.id, peer) {
			return false, nil
		}
		id = serverid.Of(peer, m.Incarnation)
		change = func() raft.Future { return s.raft.AddNonvoter(id, addr, 0, changeTimeout) }
	case "promote":
		commit := s.raft.CommitIndex()
		m, ok := h.ask(ctx, peers, peer, s.id, false)
		if !ok || id != serverid.Of(peer, m.Incarnation) || m.Leader != h.cfg.Self || m.Applied+lagMax < commit || m.Last+lagMax < commit || !m.Complete || !h.bears(s) {
			return false, nil
		}
		if m.Applied < s.snapIndex.Load() { // before it has the snapshot, it does not know which rows it lacks
			return false, nil
		}
		change = func() raft.Future { return s.raft.AddVoter(id, addr, 0, changeTimeout) }
	case "remove":
		change = func() raft.Future { return s.raft.RemoveServer(id, 0, changeTimeout) }
	case "resign":
		return true, s.raft.Transfer(ctx)
	default:
		return true, h.settled(ctx, s, place)
	}
	if err := s.raft.Await(ctx, change()); err != nil {
		return false, err
	}
	h.metrics.members.WithLabelValues(t.do).Inc()
	s.logger.Info("shard membership changed", "change", t.do, "server", id)
	return true, nil
}

func (h *Host) ask(ctx context.Context, peers Peers, peer string, id telemetry.ShardID, admit bool) (rpc.Membership, bool) {
	if !h.deps.Transport.Connected(peer) {
		return rpc.Membership{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, memberAskMax)
	defer cancel()
	m, err := peers.Member(ctx, peer, id, admit)
	return m, err == nil
}

// bears reports whether the group can take another voter without depending on it. With
// three or more voters, enough of them must be reachable now to be a quorum of the larger
// group.
func (h *Host) bears(s *hosted) bool {
	voters := s.raft.Voters()
	there := 0
	for _, p := range voters {
		if p == h.cfg.Self || h.deps.Transport.Connected(p) {
			there++
		}
	}
	return len(voters) < 3 || there >= (len(voters)+1)/2+1
}

// settled tells that a moving shard has the voters it should have, once that is
// certain: everything in the log is committed, and this is still the leader.
func (h *Host) settled(ctx context.Context, s *hosted, place *Replica) error {
	if !place.Moving || h.deps.Settled == nil {
		return nil
	}
	if err := s.raft.Await(ctx, s.raft.Barrier(changeTimeout)); err != nil {
		return err
	}
	if todo := h.nextSteps(s, place); len(todo) != 1 || todo[0].do != "settled" {
		return nil
	}
	if err := s.Verify(); err != nil {
		return nil // the next leader tells
	}
	h.deps.Settled(ctx, *place)
	return nil
}

// member answers a leader about a replica here.
func (h *Host) member(id telemetry.ShardID, admit bool) rpc.Membership {
	if admit {
		h.reopenBroken(id)
	}
	h.mu.RLock()
	s := h.shards[id]
	h.mu.RUnlock()
	if s == nil {
		return rpc.Membership{}
	}
	m := rpc.Membership{Incarnation: serverid.Incarnation(s.raft.Server), Last: s.raft.LastIndex(), Applied: s.raft.AppliedIndex(), Leader: s.raft.Leader()}
	m.Complete = h.deps.Complete == nil || h.deps.Complete(id, s.machine.Progress().Durable)
	if m.Files = s.filesEnd(); s.ahead.Load() > 0 {
		m.Files = math.MaxUint64
	}
	m.Positions = s.positions.list(s.machine.History().Position())
	m.Admitted = admit && h.admit(id)
	return m
}

// admit reserves one of the places in which replicas are built.
func (h *Host) admit(id telemetry.ShardID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for other, since := range h.builds {
		s := h.shards[other]
		if s == nil || s.raft.Votes() || time.Since(since) > buildPatience {
			delete(h.builds, other)
		}
	}
	if _, ok := h.builds[id]; !ok && len(h.builds) >= buildsMax {
		return false
	}
	h.builds[id] = time.Now()
	return true
}

// Building reports whether a replica here does not vote yet.
func (h *Host) Building() bool {
	return slices.ContainsFunc(h.all(), func(s *hosted) bool { return !s.raft.Votes() })
}

// Replaying is how many replicas here have not yet applied again what they had applied before
// this node stopped. If one of them leads, its shard answers when it has.
func (h *Host) Replaying() (count int) {
	for _, s := range h.all() {
		if s.machine.Progress().Applied < s.replayTo {
			count++
		}
	}
	return count
}

// countBuilding keeps the gauge of replicas here that do not vote.
func (h *Host) countBuilding() {
	n := 0
	for _, s := range h.all() {
		if !s.raft.Votes() {
			n++
		}
	}
	h.metrics.building.Set(float64(n))
}
