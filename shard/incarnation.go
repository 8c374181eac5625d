package shard

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/cluster/serverid"
	"github.com/sluice-iot/sluice/telemetry"
)

// A replica that starts over with an empty log becomes its next incarnation, which is a
// new server of its group: it has voted for nobody and acknowledged nothing. To raft, the
// server before it has died for good. Messages for the old server do not reach the new one
// (mux.GroupAs), so a candidate that has not heard of the change gets no vote from it. The
// number is raised in the record of the retirement, before anything is removed (retire.go),
// and then kept in the log beside term and vote.
//
// The leader compares its group's configuration with what the replicas say about
// themselves. It removes a member that has started over, or will do so as soon as it is
// removed, and adds the incarnation that is there.

// keyIncarnation is the number in the stable store; none is the first.
var keyIncarnation = []byte("Incarnation")

// goneEvery is how often a replica tells the leader that its earlier incarnations are
// gone, as long as it is not a member itself.
const goneEvery = time.Second

// incarnationOf reads which incarnation the replica of a log is.
func incarnationOf(log Log) (uint32, error) {
	n, err := log.GetUint64(keyIncarnation)
	if err == nil && n > 1<<32-1 {
		err = fmt.Errorf("invalid incarnation %d", n)
	}
	return max(uint32(n), serverid.First), err
}

// replicaOf is a peer's replica of a shard, whatever its incarnation.
type replicaOf struct {
	shard telemetry.ShardID
	peer  string
}

// goneHere lists the replicas here with incarnations that are gone, and the number below
// which they are. These are the broken ones, which will not come back as they are, and
// those that have started over and are not members yet.
func (h *Host) goneHere() map[telemetry.ShardID]uint32 {
	out := map[telemetry.ShardID]uint32{}
	for _, s := range h.all() {
		n := serverid.Incarnation(s.raft.Server)
		if n == serverid.First {
			continue
		}
		if _, member := s.raft.Member(); !member {
			out[s.id] = n
		}
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	for id, b := range h.brokens {
		out[id] = b.incarnation + 1
	}
	return out
}

// reportGone tells the shards' leaders what goneHere lists.
func (h *Host) reportGone(ctx context.Context, peers Peers) {
	for id, below := range h.goneHere() {
		ctx, cancel := context.WithTimeout(ctx, memberAskMax)
		if err := peers.Rebuild(ctx, id, h.cfg.Self, below); err != nil {
			h.logger.Debug("cannot reach the leader to request a replica rebuild", "shard", id, "err", err)
		}
		cancel()
	}
}

// hearGone notes that all incarnations of a peer's replica below a number are gone. That
// stays true, so it is never forgotten. The map has an entry per replica that started over.
func (h *Host) hearGone(id telemetry.ShardID, peer string, below uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := replicaOf{id, peer}
	h.gone[key] = max(h.gone[key], below)
}

// goneBelow returns that number, 0 if there is none.
func (h *Host) goneBelow(id telemetry.ShardID, peer string) uint32 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.gone[replicaOf{id, peer}]
}
