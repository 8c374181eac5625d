package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/control/rebalance"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
)

// leaders counts the shards without one. Those of a cluster that has just been created have
// not had one yet.
func leaders(c *Cluster, f *Findings) {
	starting := c.nodesThat(func(n *Node) bool {
		return n.Starting && n.State == gossip.Alive && !c.State.Nodes[n.ID].Draining
	})
	lost, first := 0, 0
	for _, sh := range c.Shards {
		switch {
		case sh.Leader != "":
		case c.State.TableVersion == 1 && !slices.ContainsFunc(sh.Replicas, func(r Replica) bool { return !starting[r.Node] }):
			first++
		default:
			lost++
		}
	}
	if lost > 0 {
		f.alarm(alarm.ShardsLeaderless, "", "%d of %d shards have no leader", lost, len(c.Shards))
	}
	if first > 0 {
		f.notice("the cluster is starting: %d of %d shards have no leader yet", first, len(c.Shards))
	}
}

// repairs names the nodes with replicas that do not vote although they should.
func repairs(c *Cluster, f *Findings) {
	idle, rebuilt := map[telemetry.NodeID]int{}, map[telemetry.NodeID]bool{}
	for _, sh := range c.Shards {
		for _, r := range sh.Replicas {
			if !r.Votes && c.State.Moves[sh.ID].To != r.Node {
				idle[r.Node]++
				rebuilt[r.Node] = rebuilt[r.Node] || r.Incarnation > 1
			}
		}
	}
	for _, n := range c.Nodes {
		switch k := idle[n.ID]; {
		case k == 0:
		case n.Starting && !rebuilt[n.ID] && !n.Damaged && !replaced(c.State, n.ID):
			f.notice("node %s is starting: %d of its replicas do not vote yet", n.ID, k)
		default:
			f.alarm(alarm.ReplicasRebuilding, alarm.Node(n.ID), "node %s: %d replicas do not vote yet, they are being rebuilt from their peers", n.ID, k)
		}
	}
}

// replaced reports whether an earlier incarnation of a node has lost its place.
func replaced(st *meta.State, id telemetry.NodeID) bool {
	for peer := range st.Evicted {
		if node, _, err := cluster.SplitPeer(peer); err == nil && node == id {
			return true
		}
	}
	return false
}

// drains names the nodes that keep what they were told to give away.
func drains(c *Cluster, f *Findings) {
	leaving := c.leaving()
	for _, n := range c.Nodes {
		if left := c.State.Table.Held(n.ID); leaving[n.ID] && left > 0 && !rebalance.CanLeave(c.State, leaving) {
			f.alarm(alarm.DrainBlocked, alarm.Node(n.ID),
				"node %s is draining but keeps its %d replicas: moving them to the other nodes would reduce fault tolerance", n.ID, left)
		}
	}
}

// copies says what keeps the shards from having the copies that are wanted, in different
// zones: nodes that were never there, nodes that are away, or only time.
func copies(c *Cluster, f *Findings) {
	st := c.State
	if !st.Initialized() {
		return
	}
	o, wanted := rebalance.LookAhead(st, c.down(), c.leaving()), st.ReplicasWanted()
	safe := placement.ZoneSafe(st.Table, st.PlacementNodes(true))
	zones := map[telemetry.Zone]bool{}
	for _, n := range st.Nodes {
		zones[n.Zone] = true
	}
	short := fmt.Sprintf("%d of %d shards have fewer than the %d configured replicas (lowest: %d)", o.Short, len(c.Shards), wanted, o.Fewest)
	missing := wanted - len(st.Nodes)
	switch {
	case o.Short > 0 && st.Replicas < wanted:
		f.alarm(alarm.ReplicasMissing, "",
			"%s: replicas will be added once every node runs this version; upgrade the other nodes, and evict any that are lost", short)
	case o.Short > 0 && missing > 0:
		where := ""
		if len(zones) < wanted {
			where = " in other zones"
		}
		f.alarm(alarm.ReplicasMissing, "",
			"%s. Nodes missing: %d. Start them%s; replicas are then added automatically", short, missing, where)
	case o.Short > 0 && o.Underway > 0:
		f.alarm(alarm.ReplicasMissing, "", "%s: replicas are being added, no action is needed", short)
	case o.Short > 0:
		f.alarm(alarm.ReplicasMissing, "", "%s", short)
	case safe || o.Safe && o.Underway > 0 && o.Waiting == 0: // the notice below says it
	case wanted < meta.ReplicasDefault:
		f.alarm(alarm.ZoneUnsafe, "",
			"with replicas set to %d, the loss of one zone would stop some shards: change the replication factor with `sluice cluster replicas %d`", wanted, meta.ReplicasDefault)
	default:
		f.alarm(alarm.ZoneUnsafe, "", "the loss of one zone would stop some shards: run nodes in three zones")
	}
	if o.Waiting > 0 {
		f.alarm(alarm.ReplicasBlocked, "",
			"%d of %d shards cannot add or move replicas without %s: start the offline nodes, or evict them if permanently lost (`sluice nodes evict %s`); other shards are not affected",
			o.Waiting, len(c.Shards), strings.Join(o.Away, ", "), o.Away[0])
	}
	if o.Underway > 0 && o.Short == 0 && !safe && o.Safe {
		f.notice("replicas are being spread across zones: %d of %d shards remaining", o.Underway, len(c.Shards))
	}
}

// lossesMax is how many shards have an alarm each for what their store has lost. An emptied
// table concerns all of them in the same way.
const lossesMax = 3

// losses tells of rows that neither the store nor the log has.
func losses(c *Cluster, f *Findings) {
	lost := slices.DeleteFunc(slices.Clone(c.Shards), func(sh Shard) bool { return sh.Lost == "" })
	for _, sh := range lost[:min(lossesMax, len(lost))] {
		f.alarm(alarm.RowsLost, "", "%s", sh.Lost)
	}
	if more := len(lost) - lossesMax; more > 0 {
		f.alarm(alarm.RowsLost, "",
			"%d more shards have lost rows: `sluice shards accept-loss` lists them, and accepts the losses with --all", more)
	}
}
