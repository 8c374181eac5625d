package mapping

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// TestMostExactRuleWins adds the rules in any order.
func TestMostExactRuleWins(t *testing.T) {
	patterns := []string{"a/#", "a/{x}", "a/b", "a/b/{x}", "a/shelly{x}", "a/shelly{x}-2", "a/{x}/c", "{x}/b/c", "+/+/c/d", "a/b/c/{x}/#"}
	for _, c := range []struct{ topic, want string }{
		{"a", "a/#"}, {"a/b", "a/b"}, {"a/x", "a/{x}"}, {"a/", "a/{x}"}, {"a/shelly1", "a/shelly{x}"}, {"a/shelly", "a/{x}"}, {"a/shelly1-2", "a/shelly{x}-2"},
		{"a/b/c", "a/b/{x}"}, {"a/x/c", "a/{x}/c"}, {"x/b/c", "{x}/b/c"}, {"a/x/y", "a/#"}, {"x/y", ""}, {"x/y/c/d", "+/+/c/d"}, {"a/b/c/d", "a/b/c/{x}/#"}, {"a/b/c/d/e", "a/b/c/{x}/#"},
		{"a/b/x/y", "a/#"}, {"", ""}, {"b", ""},
	} {
		for range 20 {
			x := &index{}
			for _, i := range rand.Perm(len(patterns)) {
				p, err := parsePattern(patterns[i])
				if err != nil {
					t.Fatal(err)
				}
				if other := x.add(&rule{topic: p}); other != nil {
					t.Fatalf("%s has the topics of %s", p.text, other.topic.text)
				}
			}
			got := ""
			if r := x.find(c.topic, true); r != nil {
				got = r.topic.text
			}
			if got != c.want {
				t.Fatalf("%s: got the rule of %q, want %q", c.topic, got, c.want)
			}
		}
	}
}

func BenchmarkTopicWithoutRule(b *testing.B) {
	for _, n := range []int{1, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			var text strings.Builder
			text.WriteString("rules:\n")
			for i := range n {
				fmt.Fprintf(&text, "  - topic: site/%d/{device}/state\n", i)
			}
			m := New(nil)
			if err := m.Set(map[string]string{"a": text.String()}); err != nil {
				b.Fatal(err)
			}
			x := m.rules.Load()
			b.ReportAllocs()
			for b.Loop() {
				if x.find("site/17a/pump/state", true) != nil {
					b.Fatal("found")
				}
			}
		})
	}
}
