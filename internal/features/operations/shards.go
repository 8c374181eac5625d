package operations

import (
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/health"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// View is every shard of the table as its leader sees it, from what the replicas say of
// themselves, by peer.
func View(st *meta.State, views map[string][]rpc.ReplicaStatus) []v1.Shard {
	out := make([]v1.Shard, len(st.Table))
	for i := range out {
		out[i] = shardOf(st, telemetry.ShardID(i), views)
		out[i].WithoutDevices = i >= int(st.Shards)
	}
	return out
}

func shardOf(st *meta.State, id telemetry.ShardID, views map[string][]rpc.ReplicaStatus) v1.Shard {
	out := v1.Shard{ID: id, Replicas: []v1.Replica{}}
	term := uint64(0)
	p := st.Table[id]
	replicas := p.Replicas
	if m, moving := st.Moves[id]; moving && m.To != "" {
		replicas = append(slices.Clone(replicas), m.To)
	}
	for _, nodeID := range replicas {
		n := st.Nodes[nodeID]
		rep := v1.Replica{Node: nodeID, Zone: n.Zone, Role: v1.RoleVoter}
		if !p.Has(nodeID) {
			rep.Role = v1.RoleNonvoter // until it says otherwise
		}
		view, answered := views[n.Peer()]
		i := slices.IndexFunc(view, func(r rpc.ReplicaStatus) bool { return r.Shard == id })
		if answered && i < 0 {
			rep.Role = v1.RoleNonvoter // it is there, but does not run the replica
		}
		if i >= 0 {
			v := &view[i]
			rep.Role, rep.Incarnation = v.Role, v.Incarnation
			// Of two replicas that believe they lead, the later term is right.
			if v.Role == v1.RoleLeader && v.Term >= term {
				term = v.Term
				out.Leader = nodeID
				out.Durable = v.Durable
				out.Committed, out.Applied, out.Flushed, out.BacklogBytes, out.Lost = v.Committed, v.Applied, v.Flushed, v.BacklogBytes, v.Lost
			}
		}
		out.Replicas = append(out.Replicas, rep)
	}
	return out
}

// lagOf counts the entries that are committed and that a node's replicas have not applied: what
// a rolling upgrade waits for.
func lagOf(id telemetry.NodeID, replicas []rpc.ReplicaStatus, shards []v1.Shard) (lag uint64) {
	for i := range shards {
		s := &shards[i]
		if !slices.ContainsFunc(s.Replicas, func(r v1.Replica) bool { return r.Node == id }) {
			continue
		}
		applied := uint64(0) // of a replica that does not run yet
		for _, r := range replicas {
			if r.Shard == s.ID {
				applied = r.Applied
			}
		}
		if s.Committed > applied {
			lag += s.Committed - applied
		}
	}
	return lag
}

// examined is what package health wants to know of shards.
func examined(shards []v1.Shard) []health.Shard {
	out := make([]health.Shard, len(shards))
	for i, s := range shards {
		out[i] = health.Shard{ID: s.ID, Leader: s.Leader, Lost: s.Lost}
		for _, r := range s.Replicas {
			out[i].Replicas = append(out[i].Replicas, health.Replica{Node: r.Node, Votes: r.Role != v1.RoleNonvoter, Incarnation: r.Incarnation})
		}
	}
	return out
}
