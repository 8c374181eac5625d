package rebalance

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/telemetry"
)

// followRetry is the pause after a replica could not be opened or closed.
const followRetry = time.Second

// Host runs the replicas of this node, see package shard.
type Host interface {
	Reconcile([]shard.Replica) error
	Outstays() bool
	Shard(telemetry.ShardID) (*shard.Shard, bool)
	Voters(telemetry.ShardID) []string
}

// Follower keeps what runs on a node what the table says.
type Follower struct {
	logger *slog.Logger
	meta   Meta
	host   Host
	evict  func(map[string]bool)
	self   string
	start  uint64
}

// NewFollower returns a Follower for the node of a peer. start is the number of this process's
// start, and evict shuts peers out.
func NewFollower(logger *slog.Logger, m Meta, host Host, evict func(map[string]bool), self string, start uint64) *Follower {
	return &Follower{logger: logger, meta: m, host: host, evict: evict, self: self, start: start}
}

// Open opens the replicas that live here.
func (f *Follower) Open() error {
	st := f.meta.State()
	f.evict(st.Evicted) // before a replica can hear of them
	// Run deletes what has left, for as long as it takes.
	return f.host.Reconcile(slices.DeleteFunc(Replicas(st, f.self, f.start), func(r shard.Replica) bool { return r.Left }))
}

// Run follows the table until ctx ends, or this node is evicted: that is the error.
func (f *Follower) Run(ctx context.Context) error {
	for {
		changed := f.meta.Watch()
		st := f.meta.State()
		f.evict(st.Evicted)
		if st.Evicted[f.self] {
			return fmt.Errorf("%w (peer %s)", meta.ErrEvicted, f.self)
		}
		var again <-chan time.Time
		if err := f.host.Reconcile(Replicas(st, f.self, f.start)); err != nil {
			f.logger.Error("cannot reconcile replicas with the shard table, retrying", "err", err)
			again = time.After(followRetry)
		}
		later, err := f.claim(ctx, st)
		if err != nil && ctx.Err() == nil {
			f.logger.Warn("cannot update the shard table from the replicas, retrying", "err", err)
		}
		if later || f.host.Outstays() {
			again = time.After(followRetry)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-again:
		}
	}
}

// Replicas is the shard table as the node of self should carry it out. Nothing has left in a
// state from before this start: the replica may have come back since, and be the last one.
func Replicas(st *meta.State, self string, start uint64) []shard.Replica {
	me, registered := st.ByPeer(self)
	out := make([]shard.Replica, len(st.Table))
	for i, p := range st.Table {
		id := telemetry.ShardID(i)
		move, moving := st.Moves[id]
		r := shard.Replica{Shard: id, Peers: st.PeersOf(st.Target(id)), Moving: moving}
		if p.Preferred != move.From || !moving {
			r.Preferred = st.Nodes[p.Preferred].Peer()
		}
		r.Here = registered && (p.Has(me.ID) || moving && move.To == me.ID)
		// A node that is not registered knows nothing of its place.
		r.Left = registered && !r.Here && st.Epochs[me.ID] >= start
		r.Seed = seedOf(st, id, self)
		out[i] = r
	}
	return out
}

// seedOf lists the peers that start a shard's group together: the founders that
// have it in the first table, and for anybody else nobody. They are the same on
// every founder, whatever has become of some of them since.
func seedOf(st *meta.State, id telemetry.ShardID, self string) []string {
	if seed := st.Seeds[id]; slices.Contains(seed, self) {
		return seed // of a shard that was added
	}
	if st.TableVersion != 1 {
		return nil
	}
	var out []string
	for _, node := range st.Table[id].Replicas {
		peer, ok := st.Founders[node]
		if !ok {
			return nil
		}
		out = append(out, peer)
	}
	if !slices.Contains(out, self) {
		return nil
	}
	return out
}

// claim puts a shard into the table that is led here while none of the nodes that the table has
// for it is registered: it was begun anew. Nobody else would find it, and it would get no copies.
// The change of the state brings the next one; again is for one that has no leader yet.
func (f *Follower) claim(ctx context.Context, st *meta.State) (again bool, err error) {
	for i := range st.Table {
		id := telemetry.ShardID(i)
		if len(st.PeersOf(st.Target(id))) > 0 {
			continue
		}
		if _, here := f.host.Shard(id); !here {
			continue
		}
		var on []telemetry.NodeID
		for _, peer := range f.host.Voters(id) {
			if node, _, err := cluster.SplitPeer(peer); err == nil {
				on = append(on, node)
			}
		}
		if len(on) == 0 {
			again = true
			continue
		}
		slices.Sort(on)
		me, _ := st.ByPeer(f.self)
		var c meta.Command = meta.SetPlacement{Expect: st.TableVersion, Shard: id, Placement: placement.Placement{Replicas: on, Preferred: me.ID}}
		if m, moving := st.Moves[id]; moving {
			c = meta.EndMove{Shard: id, Move: m}
		}
		if err := propose(ctx, f.meta, c); err != nil {
			return true, fmt.Errorf("record shard %d on %v in the table: %w", id, on, err)
		}
		f.logger.Info("shard had no node in the table, registered the local replica", "shard", id)
		return again, nil
	}
	return again, nil
}

// Settled returns what tells the meta group that a shard's group has the voters of its move, see
// shard.Deps. It is repeated.
func Settled(logger *slog.Logger, m Meta) func(context.Context, shard.Replica) {
	return func(ctx context.Context, r shard.Replica) {
		st := m.State()
		move, moving := st.Moves[r.Shard]
		if !moving || !slices.Equal(st.PeersOf(st.Target(r.Shard)), r.Peers) {
			return
		}
		if err := propose(ctx, m, meta.EndMove{Shard: r.Shard, Move: move, Done: true}); err != nil {
			logger.Warn("cannot record completed move, retrying", "shard", r.Shard, "err", err)
			return
		}
		logger.Info("replica moved", "shard", r.Shard, "from", move.From, "to", move.To)
	}
}
