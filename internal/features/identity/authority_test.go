package identity

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestAnInvitationNamesNodesOfAClusterThatGossipHasNotHeardOf(t *testing.T) {
	st := &meta.State{Nodes: map[telemetry.NodeID]meta.Node{"n0": {ID: "n0", Incarnation: "0000000a"}, "n1": {ID: "n1", Incarnation: "0000000b"}}}
	members := []gossip.Member{
		{Peer: "n0.0000000a", Mux: "registered:7400", State: gossip.Alive},
		{Peer: "n1.0000000b", Mux: "dead:7400", State: gossip.Dead},
		{Peer: "n2.0000000c", Mux: "waiting:7400", State: gossip.Alive},
	}
	if got, want := joinAddresses(members, st), []string{"registered:7400"}; !slices.Equal(got, want) {
		t.Errorf("addresses %q, want %q", got, want)
	}
}
