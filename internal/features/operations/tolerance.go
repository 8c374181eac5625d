package operations

import (
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

// tolerance returns that of the weakest shard, or "" if there are none.
func tolerance(nodes []v1.Node, shards []v1.Shard) v1.Tolerance {
	up := map[telemetry.NodeID]bool{}
	for i := range nodes {
		up[nodes[i].ID] = nodes[i].State == v1.NodeAlive || nodes[i].State == v1.NodeDraining
	}
	found := map[v1.Tolerance]bool{}
	for i := range shards {
		if !shards[i].WithoutDevices {
			found[shardTolerance(shards[i].Replicas, up)] = true
		}
	}
	for _, t := range []v1.Tolerance{v1.WritesStopped, v1.ToleratesNothing, v1.ToleratesNode, v1.ToleratesZone} {
		if found[t] {
			return t
		}
	}
	return ""
}

func shardTolerance(replicas []v1.Replica, up map[telemetry.NodeID]bool) v1.Tolerance {
	var voters, working, largestZone int
	byZone := map[telemetry.Zone]int{}
	for _, r := range replicas {
		if r.Role == v1.RoleNonvoter {
			continue
		}
		voters++
		if up[r.Node] {
			working++
			byZone[r.Zone]++
			largestZone = max(largestZone, byZone[r.Zone])
		}
	}
	switch spare := working - (voters/2 + 1); {
	case spare < 0:
		return v1.WritesStopped
	case spare == 0:
		return v1.ToleratesNothing
	case spare < largestZone:
		return v1.ToleratesNode
	}
	return v1.ToleratesZone
}
