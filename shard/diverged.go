package shard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/serverid"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/telemetry"
)

// Raft assumes that no replica forgets. If one comes back from a disk snapshot and helps to elect a leader, a third replica may
// have committed entries that the leader lacks. Raft overwrites or ignores them, but the replica's state and files keep their
// effects. So each leader compares every member's positions with its own history once, and has a diverged one rebuilt.

// compareEvery is how often a leader asks the members that it has not compared yet.
const compareEvery = 500 * time.Millisecond

const (
	// divergedMarker is a file beside the snapshots of a replica that must not start again as it is.
	divergedMarker = "diverged"
	// divergedSuffix follows the number of the shard in the directory that keeps such a replica.
	divergedSuffix = ".diverged-"
)

// comparison is a leader's knowledge of its members, in one term.
type comparison struct {
	mu       sync.Mutex
	term     uint64
	diverged map[raft.ServerID]bool // members that have been compared
}

func (c *comparison) result(term uint64, id raft.ServerID) (diverged, compared bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	diverged, compared = c.diverged[id]
	return diverged && c.term == term, compared && c.term == term
}

func (c *comparison) set(term uint64, id raft.ServerID, diverged bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term != term {
		c.term, c.diverged = term, map[raft.ServerID]bool{}
	}
	c.diverged[id] = diverged
}

// sharesHistory reports whether a peer's replica is known to have this leader's history. Without timelines it is assumed.
func (s *Shard) sharesHistory(peer string) bool {
	return s.machine.Timeline().ID == 0 || slices.ContainsFunc(s.raft.Servers(), func(srv raft.Server) bool {
		diverged, compared := s.members.result(s.Leading(), srv.ID)
		return serverid.Peer(srv.ID) == peer && compared && !diverged
	})
}

// compareMembers looks at every shard led here.
func (h *Host) compareMembers(ctx context.Context, peers Peers) {
	for _, s := range h.all() {
		term := s.Leading()
		if term > 0 && s.ahead.Load() > 0 {
			s.resignOnce(ctx)
			continue
		}
		if term == 0 || s.machine.Timeline().Term != term {
			continue
		}
		for _, srv := range s.raft.Servers() {
			if serverid.Peer(srv.ID) == h.cfg.Self {
				continue
			}
			if _, compared := s.members.result(term, srv.ID); !compared {
				h.compareMember(ctx, peers, s, term, srv.ID)
			}
			if diverged, _ := s.members.result(term, srv.ID); diverged {
				h.replaceDiverged(ctx, s, srv.ID)
			}
		}
	}
}

// compareMember records a result once the member has diverged or has reached this leader's timeline.
func (h *Host) compareMember(ctx context.Context, peers Peers, s *hosted, term uint64, id raft.ServerID) {
	peer := serverid.Peer(id)
	m, ok := h.ask(ctx, peers, peer, s.id, false)
	if !ok || id != serverid.Of(peer, m.Incarnation) {
		return
	}
	history := s.machine.History()
	switch {
	case history.Latest().Term != term:
	case slices.ContainsFunc(m.Positions, history.Diverges) || m.Files > s.raft.CommitIndex():
		if s.Verify() == nil && s.Leading() == term { // otherwise the member knows a later leader
			s.members.set(term, id, true)
			h.metrics.divergences.WithLabelValues(divergedReplica).Inc()
			s.logger.Error("a replica has a different history than the leader", "peer", peer)
		}
	case slices.ContainsFunc(m.Positions, func(p lineage.Position) bool { return p.Timeline == history.Latest().ID }):
		s.members.set(term, id, false)
	}
}

// replaceDiverged has a member start over, if no other change is under way and the group has a quorum without it.
func (h *Host) replaceDiverged(ctx context.Context, s *hosted, id raft.ServerID) {
	peer, incarnation := serverid.Peer(id), serverid.Incarnation(id)
	voters := s.raft.Voters()
	others := slices.DeleteFunc(slices.Clone(voters), func(p string) bool { return p == peer })
	reachable := slices.DeleteFunc(slices.Clone(others), func(p string) bool { return p != h.cfg.Self && !h.deps.Transport.Connected(p) })
	todo := h.nextSteps(s, s.replica())
	if busy := len(todo) > 0 && todo[0].do != "settled"; len(others) < len(voters) && (busy || len(reachable) <= len(others)/2) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, closeGrace)
	defer cancel()
	response, err := h.deps.Ask(ctx, peer, rpc.GroupOf(s.id), wire.AppendUint([]byte{rpc.Diverged}, uint64(incarnation)))
	if err == nil {
		_, err = rpc.ReadResponse(s.id, response)
	}
	if err != nil { // the next round retries
		s.logger.Warn("cannot stop diverged replica", "peer", peer, "err", err)
		return
	}
	h.hearGone(s.id, peer, incarnation+1)
}

// divergedMembers is the leader's alarm for members that wait to be replaced; "" if there are none.
func (s *Shard) divergedMembers() string {
	var peers []string
	for _, srv := range s.raft.Servers() {
		if diverged, _ := s.members.result(s.Leading(), srv.ID); diverged {
			peers = append(peers, serverid.Peer(srv.ID))
		}
	}
	if len(peers) == 0 {
		return ""
	}
	return fmt.Sprintf("the replica of shard %d on %s has acknowledged entries that the leader lacks; it will be rebuilt when the other replicas are reachable", s.id, strings.Join(peers, ", "))
}

// DivergedError describes a replica that has been stopped because its history differs from its leader's.
type DivergedError struct{ Shard telemetry.ShardID }

func (e *DivergedError) Error() string {
	return fmt.Sprintf("the replica of shard %d has a different history than its leader", e.Shard)
}

// stopDiverged stops one incarnation of a replica here. It is then rebuilt like a damaged one.
func (h *Host) stopDiverged(id telemetry.ShardID, incarnation uint32) error {
	h.opening.Lock()
	defer h.opening.Unlock()
	h.mu.RLock()
	s, closed := h.shards[id], h.closed
	h.mu.RUnlock()
	if closed || s == nil || serverid.Incarnation(s.raft.Server) != incarnation {
		return nil // a repeated request
	}
	if err := writeSynced(filepath.Join(h.dir(id), divergedMarker), nil); err != nil {
		return fmt.Errorf("mark shard %d as diverged: %w", id, err)
	}
	if h.detach(s) {
		if err := s.close(); err != nil {
			s.logger.Error("cannot close diverged replica", "err", err)
		}
	}
	return h.keepBroken(*s.replica(), &DivergedError{id})
}

// checkDiverged refuses to open a replica that stopDiverged has marked.
func (h *Host) checkDiverged(id telemetry.ShardID) error {
	_, err := os.Stat(filepath.Join(h.dir(id), divergedMarker))
	switch {
	case err == nil:
		return &DivergedError{id}
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

// Diverged returns an alarm for each diverged replica whose data is kept on this node.
func (h *Host) Diverged() (alarms []string) {
	entries, _ := os.ReadDir(h.cfg.Dir) // missing before the first replica
	for _, e := range entries {
		number, _, ok := strings.Cut(e.Name(), divergedSuffix)
		id, err := strconv.Atoi(number)
		if !ok || err != nil {
			continue
		}
		dir, readings := filepath.Join(h.cfg.Dir, e.Name()), ""
		if _, err := os.Stat(filepath.Join(dir, keptRowsDir)); err == nil {
			readings = fmt.Sprintf(" recover its flushed readings with `sluice archive restore --dir %s`,", filepath.Join(dir, keptRowsDir))
		}
		alarms = append(alarms, fmt.Sprintf("shard %d lost acknowledged entries when other nodes came back from older copies of their disks; only this node had them, and its replica was rebuilt:%s repeat lost changes (credentials, deletions, shadows, jobs), then remove %s",
			id, readings, dir))
	}
	return alarms
}

// keptRowsDir holds the files of a diverged replica, inside the directory that is set aside.
const keptRowsDir = "store"
