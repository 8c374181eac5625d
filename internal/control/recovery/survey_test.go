package recovery

import (
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestSurvivorsAgreeOnWhoGoesOn reads what each of them plans for a group: n0 to n4 are its nodes, a
// small l behind one says that it is a learner, and a star that its replica there is whole.
func TestSurvivorsAgreeOnWhoGoesOn(t *testing.T) {
	for _, c := range []struct {
		group, survivors string
		want             string // plans, in the order of the survivors
	}{
		{"n0* n1* n2*", "n0", "alone"},
		{"n0* n1* n2*", "n1 n2", "keep keep"},
		{"n0* n1* n2*", "n3", "missing"},
		{"n0* n1* n2*", "n3 n0", "other alone"},
		{"n0* n1 n2*", "n1", "missing"},                       // damaged there
		{"n0*", "n0", "keep"},                                 // recovered before
		{"n0* n1*", "n0", "alone"},                            // one of two
		{"n0* n1* n2* n3*", "n0 n3", "together together"},     // amid a move
		{"n0* n1* n2* n3* n4*", "n4 n1", "together together"}, // five copies
		{"n0* n1* n2* n3* n4*", "n4 n1 n0", "keep keep keep"},
		{"n0* n1* n2* n3l*", "n3", "alone"},               // better than nothing
		{"n0* n1* n2* n3l* n4l*", "n4 n3", "other alone"}, // only one of two that cannot be compared
		{"n0* n1* n2* n3l*", "n3 n0", "other alone"},
		{"n0* n1* n2* n3l* n4l*", "n0 n1 n3 n4", "keep keep keep keep"},
	} {
		st := &meta.State{Nodes: map[telemetry.NodeID]meta.Node{}}
		for _, id := range []telemetry.NodeID{"n0", "n1", "n2", "n3", "n4"} {
			st.Nodes[id] = meta.Node{ID: id, Incarnation: "0000beef"}
		}
		var servers []raft.Server
		whole := map[string]bool{}
		for _, word := range strings.Fields(c.group) {
			peer := cluster.PeerID(telemetry.NodeID(word[:2]), "0000beef")
			srv := raft.Server{ID: raft.ServerID(peer)}
			if strings.Contains(word, "l") {
				srv.Suffrage = raft.Nonvoter
			}
			servers, whole[peer] = append(servers, srv), strings.HasSuffix(word, "*")
		}
		var got []string
		for _, self := range strings.Fields(c.survivors) {
			s := &stopped{meta: &meta.Stopped{State: st}}
			for _, id := range strings.Fields(c.survivors) {
				s.survivors = append(s.survivors, telemetry.NodeID(id))
			}
			got = append(got, string(plan(cluster.PeerID(telemetry.NodeID(self), "0000beef"), servers, func(peer string) bool { return s.survives(peer) && whole[peer] })))
		}
		if want := strings.Fields(c.want); !slices.Equal(got, want) {
			t.Errorf("of %s are left %s: they plan %v, want %v", c.group, c.survivors, got, want)
		}
	}
}
