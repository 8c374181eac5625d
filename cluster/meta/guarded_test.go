package meta

import (
	"errors"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestGuardedCommitsAllOrNothingAndOnlyOneOfTwo(t *testing.T) {
	s := &State{ClusterID: "C", Shards: 1, TableVersion: 1, Feature: feature.Minimum, Table: placement.Table{{Replicas: []telemetry.NodeID{"a"}, Preferred: "a"}},
		Nodes: map[telemetry.NodeID]Node{"a": {ID: "a"}, "b": {ID: "b"}}}
	drain := func(id telemetry.NodeID) Command { return SetDraining{Node: id, Draining: true} }
	move := StartMove{Move: Move{From: "a", To: "b"}}
	for _, step := range []struct {
		what    string
		c       Guarded
		want    error
		changes bool
	}{
		{"one of two commands is refused", Guarded{ID: "x", Commands: []Command{drain("a"), drain("nobody")}}, ErrUnknownNode, false},
		{"the first", Guarded{ID: "x", Table: 1, Commands: []Command{drain("a")}}, nil, true},
		{"its repeat", Guarded{ID: "x", Table: 1, Commands: []Command{drain("a")}}, nil, false},
		{"its rival", Guarded{ID: "y", Commands: []Command{drain("b")}}, ErrVersion, false},
		{"a move planned before it", Guarded{Commands: []Command{move}}, ErrVersion, false},
		{"a move planned after it", Guarded{Expect: 1, Commands: []Command{move}}, nil, true},
		{"judged before the move", Guarded{Expect: 1, ID: "y", Table: 1, Commands: []Command{drain("b")}}, ErrVersion, false},
		{"judged after the move", Guarded{Expect: 1, ID: "y", Commands: []Command{drain("b")}}, nil, true},
	} {
		entry, err := encodeCommand(step.c)
		if err != nil {
			t.Fatal(err)
		}
		c, err := decodeCommand(entry)
		if err != nil || !reflect.DeepEqual(c, step.c) {
			t.Fatalf("%s: %s is read as %+v, %v", step.what, entry, c, err)
		}
		next, r := apply(s, c)
		if !errors.Is(r.err(), step.want) || (next != s) != step.changes {
			t.Fatalf("%s: %v, changed: %v; want %v, %v", step.what, r.err(), next != s, step.want, step.changes)
		}
		s = next
	}
	if s.Feature--; !s.tooEarly(Guarded{}) {
		t.Error("it would be proposed to nodes of the release before")
	}
}

func TestGuardedWithAnyBytesChangedIsRefusedOrApplied(t *testing.T) {
	entry, err := encodeCommand(Guarded{ID: "x", Commands: []Command{SetReplicas{Replicas: 5}, Evict{Peer: "a.00000001"}}})
	if err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(t *rapid.T) {
		b := append([]byte(nil), entry...)
		b[rapid.IntRange(entryHeaderBytes, len(b)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "byte")
		if c, err := decodeCommand(b); err == nil {
			s := &State{ClusterID: "C", Feature: feature.Operations}
			if next, r := apply(s, c); r.Code != codeOK && next != s {
				t.Fatalf("%s is refused, and has changed the state", b)
			}
		}
	})
	nested, err := encodeCommand(Guarded{Commands: []Command{Guarded{}}})
	if _, refusal := decodeCommand(nested); err != nil || refusal == nil {
		t.Errorf("one within another: %v, %v", err, refusal)
	}
}
