package node

import (
	"fmt"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/rpc"
)

func TestANodeHasStartedWhenItHasWhatWasCommittedAtFirst(t *testing.T) {
	var g goals
	for _, step := range []struct {
		shard   v1.Shard
		replica rpc.ReplicaStatus
		patient bool
		want    string
	}{
		{v1.Shard{}, rpc.ReplicaStatus{Role: v1.RoleVoter}, true, "1 of 1 local replicas have no leader yet"},
		{v1.Shard{}, rpc.ReplicaStatus{Role: v1.RoleVoter}, false, "<nil>"},
		{v1.Shard{Leader: "n1", Committed: 100}, rpc.ReplicaStatus{Shard: 7}, true, "1 of 1 local replicas do not vote yet"},
		{v1.Shard{Leader: "n1", Committed: 150}, rpc.ReplicaStatus{Role: v1.RoleNonvoter, Applied: 150}, false, "1 of 1 local replicas do not vote yet"},
		{v1.Shard{Leader: "n1", Committed: 200}, rpc.ReplicaStatus{Role: v1.RoleVoter, Applied: 99}, false, "1 of 1 local replicas are still catching up"},
		{v1.Shard{Leader: "n1", Committed: 300}, rpc.ReplicaStatus{Role: v1.RoleVoter, Applied: 100}, true, "<nil>"},
	} {
		if got := fmt.Sprint(g.reached([]v1.Shard{step.shard}, []rpc.ReplicaStatus{step.replica}, step.patient)); got != step.want {
			t.Errorf("%+v: %s", step, got)
		}
	}
}
