package rebalance

import (
	"cmp"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/telemetry"
)

// movesPerNode bounds the moves that a node takes part in: each costs the one
// that builds a snapshot and a store to read from others, under load.
const movesPerNode = 2

// Plan is what could be proposed now.
type Plan struct {
	Moves []meta.StartMove
	Leads placement.Table // the table with leaders spread again; nil: as it is
}

// Health says of every shard whether it can lose or gain a member.
type Health map[telemetry.ShardID]struct {
	Led   bool // it has a leader
	Whole bool // and all that should vote do: what is under repair is not moved
}

// Next is pure: the next moves towards the table that placement wants, as
// many as the nodes may take part in. A shard with a replica on a node that is away is left
// alone, since a change of its members could cost it its quorum, and so is one that is not
// whole. Shards without a health count as whole if there is none at all.
func Next(st *meta.State, leaving map[telemetry.NodeID]bool, away map[telemetry.NodeID]time.Time, shards Health) Plan {
	now := targets(st)
	busy := map[telemetry.NodeID]int{}
	for _, m := range st.Moves {
		if _, stuck := away[m.To]; !stuck { // one that waits for its destination costs nobody anything
			busy[m.From]++
			busy[m.To]++
		}
	}
	nodes := staying(st, now, leaving)
	for i := range nodes {
		id := nodes[i].ID
		_, gone := away[id]
		// Every new leader of the meta group waits before a drained node leaves: it is given nothing back meanwhile.
		nodes[i].Away = gone || st.Nodes[id].Draining && !leaving[id]
	}
	want := placement.Rebalance(now, nodes, st.Replicas)
	var out Plan
	whole := true
	for _, i := range fewestFirst(now) {
		id := telemetry.ShardID(i)
		whole = whole && (shards == nil || shards[id].Whole)
		if _, moving := st.Moves[id]; moving || shards != nil && !shards[id].Whole || slices.ContainsFunc(now[i].Replicas, isIn(away)) {
			continue
		}
		m, ok := nextMove(st, now[i], want[i], min(st.Replicas, len(nodes)), func(id telemetry.NodeID) bool { return busy[id] < movesPerNode })
		if !ok {
			continue
		}
		if m.From != "" {
			busy[m.From]++
		}
		if m.To != "" {
			busy[m.To]++
		}
		out.Moves = append(out.Moves, meta.StartMove{Shard: id, Move: m})
	}
	if len(out.Moves) == 0 && len(st.Moves) == 0 && len(away) == 0 && whole && placement.Moves(now, want) == 0 && !want.Equal(now) {
		out.Leads = want
	}
	return out
}

// targets is the table as it is once all moves under way have ended.
func targets(st *meta.State) placement.Table {
	now := st.Table.Clone()
	for id := range st.Moves {
		now[id].Replicas = st.Target(id)
		if !now[id].Has(now[id].Preferred) {
			now[id].Preferred = now[id].Replicas[0]
		}
	}
	return now
}

// fewestFirst lists the shards, those with the fewest copies first.
func fewestFirst(t placement.Table) []int {
	order := make([]int, len(t))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(len(t[a].Replicas), len(t[b].Replicas)) })
	return order
}

func isIn[V any](m map[telemetry.NodeID]V) func(telemetry.NodeID) bool {
	return func(id telemetry.NodeID) bool { _, ok := m[id]; return ok }
}

// staying lists the nodes that should hold replicas: without those that leave, if
// the others can take what they hold and no shard is less safe for it.
func staying(st *meta.State, now placement.Table, leaving map[telemetry.NodeID]bool) []placement.Node {
	all := st.PlacementNodes(true)
	rest := slices.DeleteFunc(slices.Clone(all), func(n placement.Node) bool { return leaving[n.ID] })
	if len(rest) == len(all) || len(rest) >= min(st.Replicas, len(all)) &&
		(!placement.ZoneSafe(now, all) || placement.ZoneSafe(placement.Rebalance(now, rest, st.Replicas), rest)) {
		return rest
	}
	return all
}

// CanLeave reports whether the other nodes can take the replicas of those that leave.
func CanLeave(st *meta.State, leaving map[telemetry.NodeID]bool) bool {
	return !slices.ContainsFunc(staying(st, st.Table, leaving), func(n placement.Node) bool { return leaving[n.ID] })
}

// nextMove is one replica on its way from what a shard has to what it should
// have, within a zone if that can be, between nodes that are free for it. A shard keeps
// the copies that it is to have, as long as their nodes are registered.
func nextMove(st *meta.State, now, want placement.Placement, copies int, free func(telemetry.NodeID) bool) (m meta.Move, ok bool) {
	from := slices.DeleteFunc(slices.Clone(now.Replicas), want.Has)
	to := slices.DeleteFunc(slices.Clone(want.Replicas), now.Has)
	if len(from) > 0 {
		// A replica on a node that is not registered any more goes first.
		slices.SortStableFunc(from, func(a, b telemetry.NodeID) int {
			return cmp.Compare(registered(st, a), registered(st, b))
		})
		if m.From = from[0]; !free(m.From) {
			return m, false
		}
	}
	if len(to) == 0 {
		spare := len(now.Replicas) > copies || registered(st, m.From) == 0
		return m, m.From != "" && len(now.Replicas) > 1 && spare
	}
	if to = slices.DeleteFunc(to, func(id telemetry.NodeID) bool { return !free(id) }); len(to) == 0 {
		return m, false
	}
	m.To = to[0]
	for _, id := range to {
		if m.From != "" && st.Nodes[id].Zone == st.Nodes[m.From].Zone {
			m.To = id
		}
	}
	return m, true
}

func registered(st *meta.State, id telemetry.NodeID) int {
	if _, ok := st.Nodes[id]; ok {
		return 1
	}
	return 0
}
