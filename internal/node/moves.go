package node

import (
	"context"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/broker/ingest/backlog"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/internal/control/guard"
	"github.com/sluice-iot/sluice/internal/control/rebalance"
	"github.com/sluice-iot/sluice/internal/features/operations"
	"github.com/sluice-iot/sluice/telemetry"
)

func (n *node) mover() *rebalance.Mover {
	m := rebalance.NewMover(n.logger, n.meta, n.present, n.health)
	m.Hold = guard.Hold
	return m
}

// guard decides what is safe.
func (n *node) guard() *guard.Guard {
	return &guard.Guard{View: n.view, Commit: n.operator().Decide}
}

// view implements guard.Guard.View.
func (n *node) view(ctx context.Context) (*guard.View, error) {
	if err := n.operator().AwaitQuorum(ctx); err != nil {
		return nil, err
	}
	if !n.meta.State().Initialized() {
		return nil, &apitype.UnavailableError{Reason: "this node is not part of a cluster yet"}
	}
	syncing, cancel := context.WithTimeout(ctx, healthMax)
	defer cancel()
	if err := n.meta.Sync(syncing); err != nil {
		return nil, &apitype.UnavailableError{Reason: "nothing has been changed: the cluster has no reachable leader", Err: err}
	}
	v := &guard.View{State: n.meta.State(), Now: time.Now(), Present: n.present(), Voting: map[telemetry.ShardID][]telemetry.NodeID{}}
	for _, peer := range n.meta.Voters() {
		id := telemetry.NodeID(peer) // evicted, and not present: a quorum still counts it
		if node, ok := v.State.ByPeer(peer); ok {
			id = node.ID
		}
		if v.Voters = append(v.Voters, id); peer == n.meta.Leader() {
			v.Leader = id
		}
	}
	asking, cancel := context.WithTimeout(ctx, healthMax)
	defer cancel()
	views, err := n.router.Status(asking, false)
	for peer, replicas := range views {
		node, ok := v.State.ByPeer(peer)
		if !ok {
			continue
		}
		v.Present[node.ID] = true // gossip suspects busy nodes, and it is busy clusters that are scaled
		for i := range replicas {
			if r := &replicas[i]; r.Role != v1.RoleNonvoter {
				v.Voting[r.Shard] = append(v.Voting[r.Shard], node.ID)
			}
		}
	}
	v.Leaders = map[telemetry.ShardID]telemetry.NodeID{}
	for _, sh := range operations.View(v.State, views) {
		if sh.Leader != "" {
			v.Leaders[sh.ID] = sh.Leader
		}
	}
	return v, err
}

// load is what this node carries.
func (n *node) load() operations.Load {
	out := operations.Load{Shards: n.host.Sizes(), Free: max(0, backlog.Free(n.cfg.Node.Data))}
	if n.stores.files != nil {
		for id := range out.Shards {
			for _, seg := range n.stores.files.Segments(id) {
				out.Shards[id] += seg.Bytes
			}
		}
	}
	out.Clients = n.connections()
	return out
}

// shed disconnects some clients.
func (n *node) shed(clients int) int {
	if b := n.broker.Load(); b != nil {
		return b.Shed(clients)
	}
	return 0
}

// present lists the nodes that answer, as gossip and the transport see it.
func (n *node) present() map[telemetry.NodeID]bool {
	out := map[telemetry.NodeID]bool{n.identity.Node(): true}
	st := n.meta.State()
	for _, m := range n.gossip.Members() {
		if m.State == gossip.Alive && st.Nodes[m.Node].Peer() == m.Peer && n.mux.Connected(m.Peer) {
			out[m.Node] = true
		}
	}
	return out
}

// healthMax bounds the question, so that one slow node does not hold up all moves.
const healthMax = 5 * time.Second

// health asks the nodes for the health of all shards. It never returns nil.
func (n *node) health(ctx context.Context) rebalance.Health {
	ctx, cancel := context.WithTimeout(ctx, healthMax)
	defer cancel()
	out := rebalance.Health{}
	views, err := n.router.Status(ctx, false)
	if err != nil {
		return out
	}
	st := n.meta.State()
	for _, sh := range operations.View(st, views) {
		h := out[sh.ID]
		h.Led = sh.Leader != ""
		h.Whole = h.Led && !slices.ContainsFunc(sh.Replicas, func(r v1.Replica) bool {
			_, known := st.Nodes[r.Node]
			return known && r.Role == v1.RoleNonvoter && st.Moves[sh.ID].To != r.Node
		})
		out[sh.ID] = h
	}
	return out
}
