package health

import (
	"maps"
	"math"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/telemetry"
)

// n1 is connected, n2 is heard of only through others, n3 is dead, and of n4 only a stranger with its id is heard.
func TestCollectorShowsMembersAsThisNodeKnowsThem(t *testing.T) {
	st := &meta.State{ClusterID: "c", Nodes: map[telemetry.NodeID]meta.Node{}}
	for _, id := range []telemetry.NodeID{"n0", "n1", "n2", "n3", "n4"} {
		st.Nodes[id] = meta.Node{ID: id, Incarnation: "1", Zone: "a"}
	}
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(&Collector{
		State: func() *meta.State { return st },
		Members: func() []gossip.Member {
			return []gossip.Member{
				{Peer: st.Nodes["n0"].Peer(), Node: "n0", Zone: "a", Version: "v2", State: gossip.Alive},
				{Peer: st.Nodes["n1"].Peer(), Version: "v1", State: gossip.Suspect},
				{Peer: st.Nodes["n2"].Peer(), Version: "\xff", State: gossip.Alive},
				{Peer: st.Nodes["n3"].Peer(), Version: "v1", State: gossip.Dead},
				{Peer: "n4.2", Node: "n4", Version: "v3", State: gossip.Alive},
			}
		},
		RoundTrip: func(peer string) (time.Duration, bool) { return time.Second, peer == st.Nodes["n1"].Peer() },
	})
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		for _, m := range f.Metric {
			name := f.GetName()
			for _, l := range m.Label {
				name += " " + l.GetValue()
			}
			got[name] = m.Gauge.GetValue()
		}
	}
	const up, trip = "sluice_cluster_member_up ", "sluice_cluster_member_round_trip_seconds "
	want := map[string]float64{
		"sluice_node_info c n0 v2 a": 1, "sluice_cluster_shards": 0, "sluice_cluster_release_members v1": 2, "sluice_cluster_release_members v2": 1,
		up + "n0 a": 1, up + "n1 a": 1, up + "n2 a": 1, up + "n3 a": 0, up + "n4 a": 0,
		trip + "n1": 1, trip + "n2": math.Inf(1), trip + "n3": math.Inf(1), trip + "n4": math.Inf(1),
	}
	if !maps.Equal(got, want) {
		t.Errorf("got\n%v\nwant\n%v", got, want)
	}
}
