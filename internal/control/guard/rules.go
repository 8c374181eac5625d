package guard

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/control/rebalance"
	"github.com/sluice-iot/sluice/telemetry"
)

// MayStop refuses if a shard or the meta group would have no quorum without a node.
func (v *View) MayStop(node telemetry.NodeID) error {
	if n, lacking := v.withoutQuorum(node); n > 0 {
		return refuse(waitFor(lacking), "without %s, %d of %d shards would have no quorum", node, n, len(v.State.Table))
	}
	if there, away := v.otherVoters(node); slices.Contains(v.Voters, node) && 2*there <= len(v.Voters) {
		return refuse(waitFor(away), "without %s, the cluster would have no quorum: only %d of its %d voting nodes would be available", node, there, len(v.Voters))
	}
	return nil
}

func waitFor(lacking []telemetry.NodeID) string {
	if len(lacking) == 0 {
		return "stopping a node safely requires three nodes and a replication factor of three"
	}
	return "wait for " + list(lacking) + " to be reachable and voting again, see `sluice status`"
}

// MayEvict refuses to give a node up for ever while a quorum depends on it.
func (v *View) MayEvict(node telemetry.NodeID) error {
	if n, lacking := v.withoutQuorum(node); n > 0 {
		return refuse(fmt.Sprintf("start %s again. If the data is permanently lost, evict the node with --force and see `sluice cluster recover --help`", list(append(lacking, node))),
			"%d of %d shards have no quorum without %s, and it may have acknowledged messages that no other node has", n, len(v.State.Table), node)
	}
	// An evicted process ends at once. The leader then drops it with a quorum of the rest; a new leader needs one of all.
	voters := len(v.Voters)
	if node != v.Leader {
		voters--
	}
	if there, away := v.otherVoters(node); slices.Contains(v.Voters, node) && 2*there <= voters {
		remedy := "drain it so that another node becomes leader"
		if len(away) > 0 {
			remedy = "wait for " + list(away) + " to be reachable again or evicted"
		}
		return refuse(remedy, "without %s, the cluster would have no quorum: only %d of its %d voting nodes would be available", node, there, voters)
	}
	return nil
}

// MayRemove refuses to let nodes leave unless the others can take their replicas now, and are as safe afterwards.
func (v *View) MayRemove(nodes ...telemetry.NodeID) error {
	st := v.State
	gone := map[telemetry.NodeID]bool{}
	for _, id := range nodes {
		if gone[id] = true; !v.Present[id] {
			return refuse(fmt.Sprintf("start it, or evict it with `sluice nodes evict %s`", id), "%s is unreachable and cannot hand over its replicas", id)
		}
	}
	draining := v.draining()
	if err := v.canSpare(gone); err != nil {
		return err
	}
	if err := v.allPresent(); err != nil {
		return err
	}
	resumed := slices.ContainsFunc(nodes, func(id telemetry.NodeID) bool { return draining[id] })
	othersLeave := slices.ContainsFunc(v.leaving(), func(id telemetry.NodeID) bool { return !gone[id] })
	if err := v.alone(Leave, func(c *Change) bool { return c.Kind == Move && resumed || c.Kind == Leave && !othersLeave }); err != nil {
		return err
	}
	maps.DeleteFunc(draining, func(id telemetry.NodeID, _ bool) bool { return gone[id] })
	others := slices.Sorted(maps.Keys(draining))
	if maps.Copy(draining, gone); !rebalance.CanLeave(st, draining) {
		return refuse("`sluice drain NODE --cancel` lets a node accept replicas again", "the only nodes that could take the replicas are drained (%s)", list(others))
	}
	return nil
}

// canSpare refuses if the other nodes are too few, or in too few zones.
func (v *View) canSpare(gone map[telemetry.NodeID]bool) error {
	st := v.State
	all := st.PlacementNodes(true)
	rest := slices.DeleteFunc(slices.Clone(all), func(n placement.Node) bool { return gone[n.ID] })
	names := list(slices.Sorted(maps.Keys(gone)))
	if len(rest) < min(st.Replicas, len(all)) {
		return refuse("add a node first, or lower the replication factor with `sluice cluster replicas`", "without %s, %d nodes would be left for %d replicas of each shard", names, len(rest), st.Replicas)
	}
	if rebalance.CanLeave(st, gone) {
		return nil
	}
	remedy := "add a node to the same zone first"
	for _, id := range slices.Sorted(maps.Keys(gone)) {
		zone := st.Nodes[id].Zone
		if !slices.ContainsFunc(rest, func(n placement.Node) bool { return n.Zone == zone }) {
			remedy = fmt.Sprintf("no node would be left in zone %s; first add one there or in a new zone", zone)
		}
	}
	return refuse(remedy, "without %s, the loss of one zone would stop shards", names)
}

// MaySetReplicas refuses a number of copies that is less safe than the present one, and a second change.
func (v *View) MaySetReplicas(replicas int) error {
	st := v.State
	if replicas == st.Replicas || replicas < 1 || replicas > meta.ReplicasMax {
		return nil // nothing, or what the meta group refuses
	}
	const force = "--force overrides this check"
	nodes := st.PlacementNodes(true)
	if replicas == 1 && len(nodes) > 1 {
		return refuse(force, "with one replica of each shard, a single disk failure would lose acknowledged messages")
	}
	if placement.ZoneSafe(st.Table, nodes) && !placement.ZoneSafe(placement.Rebalance(st.Table, nodes, replicas), nodes) {
		return refuse("choose an odd number of at least 3 for which the zones have enough nodes; "+force, "with %d replicas of each shard, the loss of one zone would leave shards without a quorum", replicas)
	}
	return v.MayBegin(Move)
}

// allPresent refuses while a node with replicas is away: its shards could not change their members.
func (v *View) allPresent() error {
	for _, id := range slices.Sorted(maps.Keys(v.away())) {
		if held := v.State.Table.Held(id); held > 0 {
			return refuse(fmt.Sprintf("start it, or evict it with `sluice nodes evict %s`", id), "%s is unreachable, and a change could leave its %d shards without a quorum", id, held)
		}
	}
	return nil
}

// withoutQuorum counts the shards of a node whose other replicas are no quorum, and names the nodes that they lack.
func (v *View) withoutQuorum(node telemetry.NodeID) (shards int, lacking []telemetry.NodeID) {
	for i, p := range v.State.Table {
		voting := v.Voting[telemetry.ShardID(i)]
		// The group drops those that are evicted.
		members := slices.DeleteFunc(slices.Clone(p.Replicas), func(id telemetry.NodeID) bool { _, ok := v.State.Nodes[id]; return !ok })
		if to := v.State.Moves[telemetry.ShardID(i)].To; slices.Contains(voting, to) {
			members = append(members, to)
		}
		if !slices.Contains(members, node) {
			continue
		}
		idle := slices.DeleteFunc(slices.Clone(members), func(id telemetry.NodeID) bool { return id == node || slices.Contains(voting, id) })
		if left := len(members) - len(idle) - 1; 2*left <= len(members) {
			shards++
			lacking = append(lacking, idle...)
		}
	}
	slices.Sort(lacking)
	return shards, slices.Compact(lacking)
}

// otherVoters counts the voters of the meta group beside a node that answer, and names the rest.
func (v *View) otherVoters(node telemetry.NodeID) (there int, away []telemetry.NodeID) {
	for _, id := range v.Voters {
		if id == node {
			continue
		}
		if v.Present[id] {
			there++
		} else {
			away = append(away, id)
		}
	}
	return there, away
}

func (v *View) nodesThat(are func(meta.Node) bool) map[telemetry.NodeID]bool {
	out := map[telemetry.NodeID]bool{}
	for id, n := range v.State.Nodes {
		if are(n) {
			out[id] = true
		}
	}
	return out
}

func (v *View) away() map[telemetry.NodeID]bool {
	return v.nodesThat(func(n meta.Node) bool { return !v.Present[n.ID] })
}

func (v *View) draining() map[telemetry.NodeID]bool {
	return v.nodesThat(func(n meta.Node) bool { return n.Draining })
}

// leaving lists the drained nodes that have replicas and are giving them away. One that was drained for a
// restart and is away gives nothing.
func (v *View) leaving() []telemetry.NodeID {
	some := v.nodesThat(func(n meta.Node) bool { return n.Draining && v.Present[n.ID] && v.State.Table.Held(n.ID) > 0 })
	if len(some) == 0 || !rebalance.CanLeave(v.State, v.draining()) {
		return nil
	}
	return slices.Sorted(maps.Keys(some))
}

func list(ids []telemetry.NodeID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = string(id)
	}
	return strings.Join(names, ", ")
}
