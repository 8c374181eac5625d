package rebalance

import (
	"slices"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/telemetry"
)

// Hold says which moves do not begin. Those that have begun go on.
type Hold int

// The holds.
const (
	HoldNone      Hold = iota
	HoldBalancing      // only shards that lack a copy get one
	HoldAll
)

// Holds reports whether a shard stays as it is.
func (h Hold) Holds(st *meta.State, id telemetry.ShardID) bool {
	if h != HoldBalancing {
		return h == HoldAll
	}
	have := st.Table[id].Replicas
	return len(have) >= min(st.Replicas, len(st.Nodes)) && !slices.ContainsFunc(have, func(n telemetry.NodeID) bool { return registered(st, n) == 0 })
}

// all reports whether every shard stays as it is.
func (h Hold) all(st *meta.State) bool {
	for i := range st.Table {
		if !h.Holds(st, telemetry.ShardID(i)) {
			return false
		}
	}
	return true
}

// mask makes the shards that are held look as if they could not change.
func (h Hold) mask(st *meta.State, shards Health) Health {
	for id := range shards {
		if int(id) < len(st.Table) && h.Holds(st, id) {
			delete(shards, id)
		}
	}
	return shards
}

// yielding makes a move fail if an operator has decided something since the state that it was planned for.
func yielding(st *meta.State, c meta.StartMove) meta.Command {
	return meta.Guarded{Expect: st.Decisions, Commands: []meta.Command{c}}
}
