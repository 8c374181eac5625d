package guard

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

// viewOf is a cluster at rest: node ni is in the zone of letter i, and up to five vote, led by n0.
func viewOf(zones string, changes ...func(*View)) *View {
	st := &meta.State{ClusterID: "C", Shards: 24, Replicas: 3, Feature: feature.Latest, Nodes: map[telemetry.NodeID]meta.Node{}}
	v := &View{State: st, Now: time.Unix(1e9, 0), Present: map[telemetry.NodeID]bool{}, Voting: map[telemetry.ShardID][]telemetry.NodeID{}, Leader: "n0"}
	for _, zone := range zones {
		joined(zone)(v)
	}
	for i := range min(5, len(zones)) {
		v.Voters = append(v.Voters, telemetry.NodeID(fmt.Sprint("n", i)))
	}
	st.Table = placement.Rebalance(placement.Seed(st.PlacementNodes(true), st.Shards, st.Replicas), st.PlacementNodes(true), st.Replicas)
	for i, p := range st.Table {
		v.Voting[telemetry.ShardID(i)] = slices.Clone(p.Replicas)
	}
	for _, change := range changes {
		change(v)
	}
	return v
}

func joined(zone rune) func(*View) {
	return func(v *View) {
		id := telemetry.NodeID(fmt.Sprint("n", len(v.State.Nodes)))
		v.State.Nodes[id], v.Present[id] = meta.Node{ID: id, Zone: telemetry.Zone(zone)}, true
	}
}

func rebuilt(id telemetry.NodeID) func(*View) {
	return func(v *View) {
		for shard, voting := range v.Voting {
			v.Voting[shard] = slices.DeleteFunc(voting, func(n telemetry.NodeID) bool { return n == id })
		}
	}
}

func dead(id telemetry.NodeID) func(*View) {
	return func(v *View) {
		rebuilt(id)(v)
		delete(v.Present, id)
	}
}

func drained(id telemetry.NodeID) func(*View) {
	return func(v *View) {
		n := v.State.Nodes[id]
		n.Draining = true
		v.State.Nodes[id] = n
	}
}

func emptied(ids ...telemetry.NodeID) func(*View) {
	return func(v *View) {
		for _, id := range ids {
			drained(id)(v)
		}
		v.State.Table = placement.Rebalance(v.State.Table, v.State.PlacementNodes(false), v.State.Replicas)
		for i, p := range v.State.Table {
			v.Voting[telemetry.ShardID(i)] = slices.Clone(p.Replicas)
		}
	}
}

func announced(kind Kind, left time.Duration) func(*View) {
	return func(v *View) {
		text, _ := json.Marshal(Change{Kind: kind, Until: v.Now.Add(left)})
		v.State.Settings = map[string]meta.Documents{documents: {Texts: map[string]string{string(kind): string(text)}}}
	}
}

func TestWhatIsUnsafeIsRefusedWithItsReasonAndNothingElse(t *testing.T) {
	for i, c := range []struct {
		got  error
		want string // "" is allowed
	}{
		{viewOf("abc").MayStop("n1"), ""},
		{viewOf("abc", dead("n1")).MayStop("n1"), ""},
		{viewOf("abc", drained("n2")).MayStop("n1"), ""},
		{viewOf("abc", dead("n2")).MayStop("n1"), "without n1, 24 of 24 shards would have no quorum: wait for n2"},
		{viewOf("abc", rebuilt("n2")).MayStop("n1"), "wait for n2"},
		{viewOf("abcabc", dead("n3")).MayStop("n0"), ""}, // the rest of its zone
		{viewOf("abcabc", dead("n3")).MayStop("n1"), "wait for n3"},
		{viewOf("a").MayStop("n0"), "requires three nodes"},
		{viewOf("abcabc", emptied("n3", "n4", "n2"), dead("n3"), dead("n4")).MayStop("n2"), "only 2 of its 5 voting nodes"},

		{viewOf("abc", dead("n1")).MayEvict("n1"), ""},
		{viewOf("abcabc", dead("n0"), dead("n3")).MayEvict("n3"), ""},
		{viewOf("abcde", dead("n3"), dead("n4")).MayEvict("n3"), "start n4, n3 again"},
		{viewOf("abcabc", emptied("n3", "n4", "n2"), dead("n3")).MayEvict("n2"), ""},
		{viewOf("abcabc", emptied("n3", "n4", "n2"), dead("n3"), dead("n4")).MayEvict("n2"), "wait for n3, n4"},

		{viewOf("abca").MayRemove("n3"), ""},
		{viewOf("abcd").MayRemove("n1"), ""},
		{viewOf("abcabc").MayRemove("n3", "n4", "n5"), ""},
		{viewOf("abcabc", drained("n3")).MayRemove("n3"), ""},
		{viewOf("abcabc", drained("n3")).MayRemove("n3", "n4"), ""},
		{viewOf("abcabc", emptied("n3")).MayRemove("n4"), ""},
		{viewOf("abc").MayRemove("n1"), "2 nodes would be left for 3 replicas"},
		{viewOf("abca").MayRemove("n1"), "no node would be left in zone b"},
		{viewOf("abcabc").MayRemove("n0", "n3"), "no node would be left in zone a"},
		{viewOf("abcabc", emptied("n3")).MayRemove("n0"), "are drained (n3)"},
		{viewOf("abcabc", dead("n1")).MayRemove("n3"), "n1 is unreachable, and a change could leave its 11 shards without a quorum"},
		{viewOf("abcabc", dead("n3")).MayRemove("n3"), "sluice nodes evict n3"},
		{viewOf("abcabc", drained("n3")).MayRemove("n4"), "13 replicas are being moved off n3: only one change can run at a time"},
		{viewOf("abca", joined('b')).MayRemove("n3"), "are being moved"},
		{viewOf("abca", announced(Upgrade, time.Minute)).MayRemove("n3"), "an upgrade is in progress"},
		{viewOf("abca", announced(Upgrade, 0)).MayRemove("n3"), ""},
		{viewOf("abca", announced(Backup, time.Minute)).MayRemove("n3"), ""},
		{viewOf("abca", announced(Pause, time.Minute)).MayRemove("n3"), "moves are paused"},

		{viewOf("abcabc").MaySetReplicas(5), ""},
		{viewOf("abc").MaySetReplicas(5), ""}, // for nodes to come
		{viewOf("a").MaySetReplicas(1), ""},
		{viewOf("abc", joined('a')).MaySetReplicas(3), ""},
		{viewOf("aaa").MaySetReplicas(1), "a single disk failure"},
		{viewOf("abc").MaySetReplicas(2), "the loss of one zone"},
		{viewOf("abcabc").MaySetReplicas(4), "the loss of one zone"},
		{viewOf("abcab", joined('c')).MaySetReplicas(5), "only one change can run at a time"},

		{viewOf("abc").MayBegin(Reshard), ""},
		{viewOf("abc", drained("n1")).MayBegin(Upgrade), ""}, // its replicas stay
		{viewOf("abc", dead("n1")).MayBegin(Reshard), "n1 is unreachable"},
		{viewOf("abc", joined('a')).MayBegin(Upgrade), "are being moved"},
		{viewOf("abc", joined('a'), announced(Pause, time.Hour)).MayBegin(Upgrade), ""},
		{viewOf("abc", announced(Upgrade, time.Hour)).MayBegin(Upgrade), "--end upgrade"},
		{viewOf("abc", announced(Backup, time.Hour)).MayBegin(Reshard), "a backup is in progress"},
	} {
		var refusal *Refusal
		if c.want == "" && c.got != nil || c.want != "" && (!errors.As(c.got, &refusal) || !strings.Contains(c.got.Error(), c.want)) {
			t.Errorf("case %d: %v, want %q", i, c.got, c.want)
		}
	}
}
