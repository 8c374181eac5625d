package node

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/shard/rpc"
)

func TestANodeHasStartedWhenItHasWhatWasCommittedAtFirst(t *testing.T) {
	var g goals
	for _, step := range []struct {
		shard   api.Shard
		replica rpc.ReplicaStatus
		patient bool
		want    string
	}{
		{api.Shard{}, rpc.ReplicaStatus{Role: api.RoleVoter}, true, "1 of 1 local replicas have no leader yet"},
		{api.Shard{}, rpc.ReplicaStatus{Role: api.RoleVoter}, false, "<nil>"},
		{api.Shard{Leader: "n1", Committed: 100}, rpc.ReplicaStatus{Shard: 7}, true, "1 of 1 local replicas do not vote yet"},
		{api.Shard{Leader: "n1", Committed: 150}, rpc.ReplicaStatus{Role: api.RoleNonvoter, Applied: 150}, false, "1 of 1 local replicas do not vote yet"},
		{api.Shard{Leader: "n1", Committed: 200}, rpc.ReplicaStatus{Role: api.RoleVoter, Applied: 99}, false, "1 of 1 local replicas are still catching up"},
		{api.Shard{Leader: "n1", Committed: 300}, rpc.ReplicaStatus{Role: api.RoleVoter, Applied: 100}, true, "<nil>"},
	} {
		if got := fmt.Sprint(g.reached([]api.Shard{step.shard}, []rpc.ReplicaStatus{step.replica}, step.patient)); got != step.want {
			t.Errorf("%+v: %s", step, got)
		}
	}
}
