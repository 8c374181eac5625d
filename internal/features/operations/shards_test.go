package operations

import (
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestLagIsWhatANodesReplicasHaveNotApplied(t *testing.T) {
	on := func(nodes ...telemetry.NodeID) (out []v1.Replica) {
		for _, n := range nodes {
			out = append(out, v1.Replica{Node: n})
		}
		return out
	}
	shards := []v1.Shard{
		{ID: 0, Committed: 100, Replicas: on("n0", "n1")},
		{ID: 1, Committed: 50, Replicas: on("n0", "n1")}, // not running on n1
		{ID: 2, Committed: 1000, Replicas: on("n0")},
		{ID: 3, Committed: 7, Replicas: on("n1")}, // asked later than its leader
	}
	n1 := []rpc.ReplicaStatus{{Shard: 0, Applied: 90}, {Shard: 2, Applied: 1}, {Shard: 3, Applied: 9}}
	if lag := lagOf("n1", n1, shards); lag != 60 {
		t.Errorf("n1 lags %d entries, want 60", lag)
	}
}
