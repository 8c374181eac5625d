package operations

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// electingShard is a shard whose first peer leads from a given time.
type electingShard struct {
	Replicas
	peers   []string
	elected time.Time
}

func (s electingShard) Status(context.Context, bool) (map[string][]rpc.ReplicaStatus, error) {
	views := map[string][]rpc.ReplicaStatus{}
	for _, peer := range s.peers {
		views[peer] = []rpc.ReplicaStatus{{Role: v1.RoleVoter}}
	}
	if !time.Now().Before(s.elected) {
		views[s.peers[0]][0].Role = v1.RoleLeader
	}
	return views, nil
}

func TestStatusWaitsOnlyForALeadershipTransfer(t *testing.T) {
	st := &meta.State{
		Nodes: map[telemetry.NodeID]meta.Node{"n0": {ID: "n0", Incarnation: "0000000a"}, "n1": {ID: "n1", Incarnation: "0000000b"}},
		Table: placement.Table{{Replicas: []telemetry.NodeID{"n0", "n1"}}},
	}
	peers := []string{"n0.0000000a", "n1.0000000b"}
	for _, c := range []struct {
		name              string
		peers             []string
		election, waitMax time.Duration
		leader            telemetry.NodeID
	}{
		{"healthy", peers, 0, 0, "n0"},
		{"transfer", peers, 250 * time.Millisecond, 400 * time.Millisecond, "n0"},
		{"failed election", peers, time.Hour, 2 * time.Second, ""},
		{"lost node", peers[:1], time.Hour, 0, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			views, err := settledViews(t.Context(), electingShard{peers: c.peers, elected: began.Add(c.election)}, st)
			if leader := View(st, views)[0].Leader; err != nil || leader != c.leader || time.Since(began) > c.waitMax {
				t.Errorf("%s: leader %q after %v (%v), want %q within %v", c.name, leader, time.Since(began), err, c.leader, c.waitMax)
			}
		})
	}
}
