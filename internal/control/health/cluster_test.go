package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/telemetry"
)

// seen is a cluster whose nodes all answer and whose replicas all vote.
func seen(st *meta.State) *Cluster {
	c := &Cluster{State: st}
	for id, n := range st.Nodes {
		c.Nodes = append(c.Nodes, Node{ID: id, Zone: n.Zone})
	}
	slices.SortFunc(c.Nodes, func(a, b Node) int { return strings.Compare(string(a.ID), string(b.ID)) })
	for i, p := range st.Table {
		sh := Shard{ID: telemetry.ShardID(i), Leader: p.Preferred}
		for _, id := range p.Replicas {
			sh.Replicas = append(sh.Replicas, Replica{Node: id, Votes: true})
		}
		c.Shards = append(c.Shards, sh)
	}
	return c
}

func clusterOf(zones string) *meta.State {
	closed := map[string]meta.Documents{policy.Kind: {Texts: map[string]string{"site": "rules: []"}}}
	st := &meta.State{ClusterID: "C1", Settings: closed, Shards: 24, Replicas: 3, Nodes: map[telemetry.NodeID]meta.Node{}, Moves: map[telemetry.ShardID]meta.Move{}}
	for i, z := range zones {
		join(st, i, z)
	}
	st.Table = placement.Seed(st.PlacementNodes(true), st.Shards, st.Replicas)
	return st
}

func join(st *meta.State, i int, zone rune) {
	id := telemetry.NodeID(fmt.Sprintf("n%d", i))
	st.Nodes[id] = meta.Node{ID: id, Incarnation: fmt.Sprintf("%08x", i+1), Zone: telemetry.Zone(zone)}
}

func TestStatusSaysWhatIsMissing(t *testing.T) {
	young := func(c *Cluster) {
		for i := range c.Nodes {
			c.Nodes[i].Starting = true
		}
		for i := range c.Shards {
			c.Shards[i].Leader = ""
			for j := range c.Shards[i].Replicas {
				c.Shards[i].Replicas[j].Votes = false
			}
		}
	}
	dead := func(i int) func(*Cluster) {
		return func(c *Cluster) { c.Nodes[i].State = gossip.Dead }
	}
	for name, c := range map[string]struct {
		zones   string // of the nodes that made the cluster
		joined  string // zones of those that came later
		change  func(*meta.State)
		see     func(*Cluster)
		alarms  []string // parts of each, in order
		notices []string
	}{
		"three zones": {zones: "abc"},
		"no policies": {
			zones: "abc", change: func(st *meta.State) { st.Settings = nil },
			notices: []string{"every MQTT client may publish and subscribe on all topics: restrict access with `sluice policy set`"},
		},
		"policies run dry": {
			zones: "abc", change: func(st *meta.State) { st.Settings[policy.Kind].Texts["site"] = "dry_run: true" },
			notices: []string{"because all policies are in dry-run mode: `sluice policy refusals`"},
		},
		"just created": {
			zones: "abc", see: young,
			notices: []string{"24 of 24 shards have no leader yet", "node n0 is starting: 24", "node n1 is starting: 24", "node n2 is starting: 24"},
		},
		"no leaders after a restart": {
			zones: "abc", see: young, change: func(st *meta.State) { st.TableVersion = 2 },
			alarms:  []string{"24 of 24 shards have no leader"},
			notices: []string{"n0 is starting", "n1 is starting", "n2 is starting"},
		},
		"a disk was lost": {
			zones: "abc", change: func(st *meta.State) { st.Evicted = map[string]bool{"n1.0000beef": true} },
			see: func(c *Cluster) {
				c.Nodes[1].Starting = true
				for i := range c.Shards {
					c.Shards[i].Replicas[1].Votes = false
				}
			},
			alarms: []string{"node n1: 24 replicas do not vote yet, they are being rebuilt"},
		},
		"created by the first node": {
			zones:  "a",
			alarms: []string{"24 of 24 shards have fewer than the 3 configured replicas (lowest: 1). Nodes missing: 2. Start them in other zones"},
		},
		"the second has come": {zones: "a", joined: "b", alarms: []string{"(lowest: 1). Nodes missing: 1. Start them in other zones"}},
		"all have come":       {zones: "a", joined: "bc", alarms: []string{"(lowest: 1): replicas are being added"}},
		"the third has come and died": {
			zones: "a", joined: "bc", see: dead(2),
			alarms: []string{"node n2 (zone c) is dead", "(lowest: 1): replicas are being added"},
		},
		"two have their copies, the third died first": {
			zones: "ab", joined: "c", see: dead(2),
			alarms: []string{"node n2 (zone c) is dead", "(lowest: 2)", "24 of 24 shards cannot add or move replicas without n2: start the offline nodes, or evict them if permanently lost (`sluice nodes evict n2`)"},
		},
		"a node is dead": {zones: "abc", see: dead(1), alarms: []string{"node n1 (zone b) is dead"}},
		"a node is dead and another has come": {
			zones: "abc", joined: "b", see: dead(1),
			alarms: []string{"node n1 (zone b) is dead", "shards cannot add or move replicas without n1"},
		},
		"a cluster of the first release": {
			zones: "a", joined: "bc", change: func(st *meta.State) {
				st.Feature, st.Replicas, st.Founders = 0, 1, map[telemetry.NodeID]string{"n0": st.Nodes["n0"].Peer()}
			},
			alarms: []string{"(lowest: 1): replicas will be added once every node runs this version"},
		},
		"one copy is wanted": {
			zones: "a", joined: "bc", change: func(st *meta.State) { st.Replicas = 1 },
			alarms: []string{"with replicas set to 1, the loss of one zone would stop some shards: change the replication factor with `sluice cluster replicas 3`"},
		},
		"one zone":                  {zones: "aaa", alarms: []string{"run nodes in three zones"}},
		"zones are being put right": {zones: "aaa", joined: "bc", notices: []string{"replicas are being spread across zones: 24 of 24"}},
	} {
		st := clusterOf(c.zones)
		st.Feature, st.TableVersion = meta.FeatureLevel, 1
		for i, z := range c.joined {
			join(st, len(c.zones)+i, z)
		}
		if c.change != nil {
			c.change(st)
		}
		known := seen(st)
		if c.see != nil {
			c.see(known)
		}
		f := Examine(known)
		for what, list := range map[string][2][]string{"alarms": {f.Alarms, c.alarms}, "notices": {f.Notices, c.notices}} {
			got, want := list[0], list[1]
			same := len(got) == len(want)
			for i := 0; same && i < len(got); i++ {
				same = strings.Contains(got[i], want[i])
			}
			if !same {
				t.Errorf("%s: %s %q, want %q", name, what, got, want)
			}
		}
	}
}
