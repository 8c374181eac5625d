package fitness

import (
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/telemetry"
)

// healthy returns the evidence of n0 about nodes in the zones a, b and c, in turn.
func healthy(nodes int) *Evidence {
	e := &Evidence{Self: "n0", Reports: map[telemetry.NodeID]*Report{}, Override: Override{Nodes: map[telemetry.NodeID]Choice{}}}
	for i := range nodes {
		id := telemetry.NodeID(fmt.Sprint("n", i))
		e.Members = append(e.Members, Member{ID: id, Zone: telemetry.Zone(rune('a' + i%3)), Peer: string(id), Available: true})
		e.Reports[id] = &Report{Links: map[telemetry.NodeID]Link{}}
	}
	return e
}

// add applies a fact such as "slow:02", which says that n0 finds n2 slow.
func (e *Evidence) add(fact string) {
	kind, nodes, _ := strings.Cut(fact, ":")
	first := &e.Members[nodes[0]-'0']
	last := &e.Members[nodes[len(nodes)-1]-'0']
	switch kind {
	case "slow":
		e.Reports[first.ID].Links[last.ID] = Link{Up, Finding{Cause: Slow}}
	case "broken":
		e.Reports[first.ID].Links[last.ID] = Link{Down, Finding{Cause: Broken}}
	case "down":
		e.Reports[first.ID].Links[last.ID] = Link{State: Down}
	case "disk":
		e.Reports[first.ID].Disk.Cause = Slow
	case "draining":
		first.Available = false
	case "manual":
		e.Override.Manual = true
	default:
		e.Override.Nodes[first.ID] = Choice(kind)
	}
}

// grades has a letter for each node: U is unfit, f is following.
func grades(members []Member, v Verdict) (out string) {
	for _, m := range members {
		out += string(".fU"[v[m.ID]])
	}
	return out
}

func TestJudge(t *testing.T) {
	for _, c := range []struct{ name, facts, want string }{
		{"healthy", "", "..."},
		{"dead node", "down:02 down:12", "..."},
		{"slow node", "slow:10 slow:20", "U.."},
		{"one accuser", "slow:20", "U.."},
		{"a node that accuses all", "slow:01 slow:02", "U.."},
		{"broken link, seen from one end", "broken:02", "f.U"},
		{"broken link, seen from the other", "broken:20", "f.U"},
		{"broken and slow link", "broken:02 slow:12", "..U"},
		{"slow disk", "disk:1", ".U."},
		{"two slow disks", "disk:1 disk:2", "..."},
		{"a ring of accusations", "slow:01 slow:12 slow:20", "..."},
		{"another node is dead", "disk:2 down:01", "..."},
		{"the same, on the slow node", "disk:0 down:01 down:21", "..."},
		{"another node drains", "disk:2 draining:1", "..."},
		{"two nodes", "disk:1", ".."},
		{"broken link between zones", "broken:02 broken:05 broken:32 broken:35", "f.Uf.U"},
		{"slow zone", "slow:10 slow:13 slow:20 slow:23", "U..U.."},
		{"half of the nodes", "disk:0 disk:1 disk:2", "......"},
		{"kept fit", "slow:02 slow:12 disk:2 fit:2", "..."},
		{"the operator picks the end of a link", "broken:02 unfit:0", "U.f"},
		{"manual", "manual:0 disk:1 unfit:2", "..U..."},
		{"the operator's choice comes first", "disk:1 unfit:2", "..U"},
		{"the operator declares too many", "unfit:1 unfit:2", "..."},
	} {
		e := healthy(len(c.want))
		for fact := range strings.FieldsSeq(c.facts) {
			e.add(fact)
		}
		if got := grades(e.Members, Judge(e)); got != c.want {
			t.Errorf("%s (%s): got %s, want %s", c.name, c.facts, got, c.want)
		}
	}
}

func TestAnyVerdictLeavesAMajorityAndIsExplained(t *testing.T) {
	kinds := rapid.SampledFrom([]string{"slow", "slow", "broken", "down", "disk", "draining", "fit", "unfit"})
	rapid.Check(t, func(t *rapid.T) {
		e := healthy(rapid.IntRange(2, 9).Draw(t, "nodes"))
		nodes := len(e.Members)
		for range rapid.IntRange(0, 12).Draw(t, "facts") {
			from := rapid.IntRange(0, nodes-1).Draw(t, "from")
			to := (from + rapid.IntRange(1, nodes-1).Draw(t, "distance")) % nodes
			e.add(fmt.Sprintf("%s:%d%d", kinds.Draw(t, "kind"), from, to))
		}
		v := Judge(e)
		if again := Judge(e); !maps.Equal(v, again) {
			t.Fatalf("got %v and then %v", v, again)
		}
		available := map[Grade]int{}
		for _, m := range e.Members {
			if m.Available {
				available[v[m.ID]]++
			}
			if v[m.ID] == Unfit && (e.pinned(m.ID) || e.reasons(m.ID, v, e.suspicions()) == "") {
				t.Fatalf("%s is unfit without a reason", m.ID)
			}
		}
		if len(v) > 0 && (available[Fit] == 0 || 2*(available[Fit]+available[Following]) <= nodes) {
			t.Fatalf("%s leaves too few nodes: %v", grades(e.Members, v), available)
		}
	})
}

func TestNodeStaysWhileAnotherHasWithdrawn(t *testing.T) {
	for nodes, want := range map[int]bool{3: false, 4: false, 5: true} {
		e := healthy(nodes)
		e.Reports["n1"].Withdrawn = true
		if got := e.mayWithdraw(); got != want {
			t.Errorf("%d nodes: may withdraw: %t, want %t", nodes, got, want)
		}
	}
}

func FuzzDecodeReport(f *testing.F) {
	seed := &Report{1, true, 2, 3, Finding{Slow, 4, 5}, map[telemetry.NodeID]Link{"n1": {Down, Finding{Broken, 6, 7}}}}
	if got, err := decodeReport(seed.encode()); !reflect.DeepEqual(got, seed) {
		f.Fatalf("got %+v, %v, want %+v", got, err, seed)
	}
	f.Add(seed.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeReport(b)
		if err != nil {
			return
		}
		e := healthy(3)
		e.Reports["n1"] = r
		e.alarms(Judge(e))
	})
}
