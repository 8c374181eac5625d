package agreement

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestStoreFollowsWhatAllNodesName(t *testing.T) {
	const a, b = database + "1/telemetry/public", database + "2/telemetry/public"
	st := func(store string) *meta.State {
		return &meta.State{Store: store, Nodes: map[telemetry.NodeID]meta.Node{"n0": {}, "n1": {}, "n2": {}}}
	}
	for _, c := range []struct {
		now   string
		named string // by n0, n1, n2; - is away, ? does not know yet
		want  string
	}{
		{"", "a a a", a},
		{"", "a a -", a},
		{"", "a - -", ""}, // the others may name another one
		{"", "b a a", a},
		{"", "b f a", b}, // any is better than several
		{"", "? ? ?", ""},
		{"", "a ? ?", a},
		{a, "a a a", ""},
		{a, "b a a", ""}, // one node restarted, or one wrong setting
		{a, "b b a", ""},
		{a, "b b b", b},
		{a, "b b -", b}, // the third one is restarting, and is compared when it is back
		{a, "b - -", ""},
		{a, "b b ?", ""},
		{Files, "a a a", a},
		{a, "f f f", ""}, // nobody could read what the database has
		{database + "/telemetry/public", "a a a", ""}, // a role that may not see the server's number has named it
	} {
		nodes := map[telemetry.NodeID]Node{}
		for i, name := range strings.Fields(c.named) {
			if name != "-" {
				nodes[telemetry.NodeID("n"+string(rune('0'+i)))] = Node{Named: map[string]string{"a": a, "b": b, "f": Files}[name]}
			}
		}
		if got := next(st(c.now), nodes); got != c.want {
			t.Errorf("%q, nodes name %s: the next is %q, want %q", c.now, c.named, got, c.want)
		}
	}
}

func TestRecoveryKeepsToTheKindOfStore(t *testing.T) {
	for _, c := range []struct{ of, configured, want string }{
		{"", "", ""}, {"", "postgres://db/x", ""}, {Files, "", ""},
		{Files, "postgres://db/x", "store.database is set, but"},
		{database + "1/x/public", "", "store.database is not set, but"},
	} {
		var identity func(context.Context) (string, error)
		if c.configured != "" {
			identity = func(context.Context) (string, error) { return c.configured, nil }
		}
		warning, err := Compare(t.Context(), c.of, identity)
		if warning != "" || (err == nil) != (c.want == "") || err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("cluster %q, configuration %q: %q, %v; want %q", c.of, c.configured, warning, err, c.want)
		}
	}
}

func TestNodesChangeTheirStoreOneAtATime(t *testing.T) {
	st := &meta.State{Store: Database("1/a/b"), Nodes: map[telemetry.NodeID]meta.Node{"n0": {}, "n1": {}, "n2": {}}}
	old, replaying, changed := Node{Uses: Files, Ready: true}, Node{Uses: st.Store}, Node{Uses: st.Store, Ready: true}
	var turn turn
	now := time.Now()
	steps := []struct {
		after time.Duration
		nodes map[telemetry.NodeID]Node
	}{
		{0, map[telemetry.NodeID]Node{"n0": old, "n1": old}},
		{silenceMax, map[telemetry.NodeID]Node{"n1": old}}, // n0 does not return
		{time.Second, nil},
		{2 * silenceMax, map[telemetry.NodeID]Node{"n1": replaying}},
		{time.Second, map[telemetry.NodeID]Node{"n1": changed}},
	}
	for i, s := range steps {
		now = now.Add(s.after)
		if got := turn.reached("n2", st, s.nodes, now); got != (i == len(steps)-1) {
			t.Errorf("step %d: the turn of n2 is reached: %v", i, got)
		}
	}
}
