package shard

import (
	"sync"
	"time"

	"github.com/sluice-iot/sluice/shard/erase"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// erasing is a shard as package erase sees it.
type erasing struct {
	*machine.Machine
	shard *Shard
}

// Stored implements erase.Shard. A database that has lost rows gets them again, and may be getting some that were gathered
// before a deletion.
func (e erasing) Stored() uint64 {
	if e.shard.flush.Refilling() {
		return 0
	}
	return e.Progress().Durable
}

// Writes implements erase.Shard. Two leaders at a time do no harm. Before a claim, the database's record of followed deletions
// may be that of another history.
func (e erasing) Writes() bool {
	s, term := e.shard, e.shard.Leading()
	return s.embedded || term > 0 && (s.claims.store == nil || s.claimed(term) != nil)
}

// Erased implements erase.Shard.
func (e erasing) Erased(upTo uint64) {
	f := &e.shard.fellBack
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.pending {
		e.shard.rows.Followed.Store(upTo)
	}
}

// fellBack records that the database has lost rows, and so may have deleted ones again.
type fellBack struct {
	mu      sync.Mutex // also orders the writes of query.Reader.Followed
	pending bool       // package erase does not know yet
}

// forgetErased makes queries filter all deleted rows until the database has been checked again.
func (s *Shard) forgetErased() {
	s.fellBack.mu.Lock()
	defer s.fellBack.mu.Unlock()
	s.fellBack.pending = true
	s.rows.Followed.Store(0)
}

// FellBack implements erase.Shard.
func (e erasing) FellBack() (pending bool) {
	f := &e.shard.fellBack
	f.mu.Lock()
	defer f.mu.Unlock()
	pending, f.pending = f.pending, false
	return pending
}

// newFollower returns what takes rows of deleted devices out of the store.
func (h *Host) newFollower() *erase.Follower {
	var store erase.Store = h.deps.Stores.Local
	rest, delay := time.Duration(erase.RestFiles), h.cfg.EraseDelay
	if h.deps.Stores.Shared != nil {
		store = h.deps.Stores.Shared
		rest, delay = erase.RestDatabase, 0
	}
	return erase.New(h.logger, store, rest, delay, func() map[telemetry.ShardID]erase.Shard {
		out := map[telemetry.ShardID]erase.Shard{}
		for _, s := range h.all() {
			out[s.id] = erasing{s.machine, s.Shard}
		}
		return out
	})
}

// status describes a replica, and how far its store has followed deletions.
func (h *Host) status(s *Shard, digest bool) rpc.ReplicaStatus {
	st := s.Status(digest)
	if st.Deleted = s.machine.LatestDeletion(); st.Deleted > 0 {
		now := h.follower.State(s.id)
		st.Followed, st.Kept = now.Followed, now.Trouble
		st.Purged = s.purged()
		st.Unerased = s.machine.Tier().FirstUnerased()
	}
	return st
}

// KeptRows says why rows of deleted devices stay in the store of this node.
func (h *Host) KeptRows() []string {
	return h.follower.Troubles()
}

// DeletedAt is when a device was last deleted with its data, as far as the replicas here know; 0 if it never was.
func (h *Host) DeletedAt(id string) (at int64) {
	for _, s := range h.all() {
		if d, ok := s.machine.Deletion(id); ok {
			at = max(at, d.At, d.Received)
		}
	}
	return at
}
