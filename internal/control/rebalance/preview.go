package rebalance

import (
	"slices"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/telemetry"
)

// Step is a move that is under way or still to come.
type Step struct {
	meta.StartMove
	Begun bool
}

// Preview lists all moves from a state to the table that placement wants, by shard, and returns that
// table. Nodes that are away are expected back. The Mover plans anew after each move, and may then take
// another shard from the same node.
func Preview(st *meta.State, leaving map[telemetry.NodeID]bool) (steps []Step, want placement.Table) {
	now := targets(st)
	nodes := staying(st, now, leaving)
	want = placement.Rebalance(now, nodes, st.Replicas)
	for i, p := range now {
		id := telemetry.ShardID(i)
		if m, moving := st.Moves[id]; moving {
			steps = append(steps, Step{meta.StartMove{Shard: id, Move: m}, true})
		}
		for {
			m, ok := nextMove(st, p, want[i], min(st.Replicas, len(nodes)), func(telemetry.NodeID) bool { return true })
			if !ok {
				break
			}
			steps = append(steps, Step{StartMove: meta.StartMove{Shard: id, Move: m}})
			p.Replicas = slices.DeleteFunc(p.Replicas, func(n telemetry.NodeID) bool { return n == m.From })
			if m.To != "" {
				p.Replicas = append(p.Replicas, m.To)
			}
		}
	}
	return steps, want
}
