package rebalance

import (
	"testing"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestPreviewTellsWhatTheMoverThenDoes(t *testing.T) {
	for _, c := range []struct {
		have, join string
		leave      telemetry.NodeID
		replicas   int
	}{
		{"abc", "a", "", 3}, {"abc", "abc", "", 3}, {"abc", "d", "", 3}, {"abc", "abcabcabcabc", "", 3},
		{"abcabc", "", "n3", 3}, {"abcabcabc", "", "n4", 3}, {"abcabc", "", "", 5},
	} {
		st := clusterOf(c.have)
		settle(t, st, nil)
		for _, zone := range c.join {
			join(st, len(st.Nodes), zone)
		}
		st.Replicas = c.replicas
		leaving := map[telemetry.NodeID]bool{c.leave: true}
		steps, want := Preview(st, leaving)
		if moves := settle(t, st, leaving); moves != len(steps) {
			t.Errorf("%+v: %d moves, %d were announced", c, moves, len(steps))
		}
		for id := range st.Nodes {
			if diff := st.Table.Held(id) - want.Held(id); diff < -1 || diff > 1 {
				t.Errorf("%+v: %s has %d replicas, %d were announced", c, id, st.Table.Held(id), want.Held(id))
			}
		}
		if steps, _ := Preview(st, leaving); len(steps) > 0 {
			t.Errorf("%+v: afterwards %v are announced", c, steps)
		}
	}
}

func TestPauseHoldsAllButTheCopiesThatAreLost(t *testing.T) {
	st := clusterOf("abcabc")
	join(st, 6, 'b')
	if !HoldBalancing.all(st) || HoldNone.all(st) {
		t.Error("a new node is given replicas in a pause, or none without")
	}
	delete(st.Nodes, "n0")
	health := Health{}
	for i := range st.Table {
		health[telemetry.ShardID(i)] = struct{ Led, Whole bool }{true, true}
	}
	moves := Next(st, nil, nil, HoldBalancing.mask(st, health)).Moves
	if len(moves) == 0 || !HoldAll.all(st) {
		t.Errorf("moves %v, all are held for resharding: %v", moves, HoldAll.all(st))
	}
	for _, m := range moves {
		if m.From != "n0" {
			t.Errorf("%+v begins in a pause", m)
		}
	}
}

// A new leader of the meta group does not know for how long a node has been drained.
func TestEmptiedNodeIsGivenNothingBackBeforeItCountsAsLeaving(t *testing.T) {
	st := clusterOf("abca")
	st.Nodes["n3"] = meta.Node{ID: "n3", Zone: "a", Draining: true}
	settle(t, st, map[telemetry.NodeID]bool{"n3": true})
	if moves := settle(t, st, nil); moves > 0 {
		t.Errorf("%d moves", moves)
	}
}
