package rebalance

import (
	"slices"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/telemetry"
)

// Outlook compares the copies that there are with those that should be.
type Outlook struct {
	Fewest   int      // copies of the shard with the fewest
	Short    int      // shards with fewer than are wanted
	Underway int      // shards that are given copies or move, now or soon
	Waiting  int      // shards that should, but need a node that is away
	Away     []string // those nodes
	Safe     bool     // when all that is done, no zone can stop a shard
}

// LookAhead says where the moves of a state lead to. Nodes that are down are expected back, those
// that leave are not.
func LookAhead(st *meta.State, down, leaving map[telemetry.NodeID]bool) Outlook {
	now := targets(st)
	nodes := staying(st, now, leaving)
	want := placement.Rebalance(now, nodes, st.Replicas)
	o := Outlook{Fewest: meta.ReplicasMax, Safe: placement.ZoneSafe(want, nodes)}
	next := want // what the nodes that are there can do
	if len(down) > 0 {
		for i := range nodes {
			nodes[i].Away = down[nodes[i].ID]
		}
		next = placement.Rebalance(now, nodes, st.Replicas)
	}
	for i, p := range st.Table {
		have := 0
		for _, id := range p.Replicas {
			have += registered(st, id)
		}
		o.Fewest = min(o.Fewest, have)
		if have < st.ReplicasWanted() {
			o.Short++
		}
		blockers := slices.DeleteFunc(slices.Clone(now[i].Replicas), func(id telemetry.NodeID) bool { return !down[id] })
		move, moving := st.Moves[telemetry.ShardID(i)]
		if moving {
			blockers = slices.DeleteFunc(blockers, func(id telemetry.NodeID) bool { return id != move.To })
		} else if slices.Equal(want[i].Replicas, now[i].Replicas) && slices.Equal(next[i].Replicas, now[i].Replicas) {
			continue
		}
		if len(blockers) == 0 && !moving {
			if _, ok := nextMove(st, now[i], next[i], min(st.Replicas, len(nodes)), func(telemetry.NodeID) bool { return true }); !ok {
				blockers = slices.DeleteFunc(slices.Clone(want[i].Replicas), func(id telemetry.NodeID) bool { return !down[id] })
			}
		}
		if len(blockers) == 0 {
			o.Underway++
			continue
		}
		o.Waiting++
		for _, id := range blockers {
			o.Away = append(o.Away, string(id))
		}
	}
	slices.Sort(o.Away)
	o.Away = slices.Compact(o.Away)
	return o
}
