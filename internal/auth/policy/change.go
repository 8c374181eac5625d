package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/telemetry"
)

// Change compares what clients may do under two sets of documents.
type Change struct{ before, after *Set }

// Compare ignores the rules of invalid documents, as nodes do.
func Compare(w Without, before, after map[string]string) *Change {
	old, _ := w.compile(before)
	next, _ := w.compile(after)
	return &Change{old, next}
}

// Closes reports whether everything was allowed before, and no longer is.
func (c *Change) Closes() bool { return c.after.strict && !c.before.strict }

// UsesAttributes reports whether the resulting permissions depend on groups or other attributes.
func (c *Change) UsesAttributes() bool { return c.after.strict && c.after.needsFleet }

// Narrows reports whether a client whose attributes stay the same can lose a permission.
func (c *Change) Narrows() bool {
	return c.Closes() || c.after.strict && (c.before.exceeds(c.after, false) || c.after.exceeds(c.before, true))
}

// exceeds reports whether the set enforces an allow or deny rule that the other lacks.
func (s *Set) exceeds(other *Set, deny bool) bool {
	key := func(r *rule) string {
		text := fmt.Sprintf("%t %t %d %q %q", r.dry, r.deny, r.actions, r.clients, r.topics)
		for _, c := range r.who {
			text += fmt.Sprintf(" %s %q %v", c.name, c.values, c.networks)
		}
		return text
	}
	known := map[string]bool{}
	for _, r := range other.rules {
		known[key(r)] = true
	}
	return slices.ContainsFunc(s.rules, func(r *rule) bool { return r.deny == deny && !r.dry && !known[key(r)] })
}

// Identities returns those that the earlier documents name without wildcards, such as services that may be offline.
func (c *Change) Identities() []string { return namedValues(c.before.rules, "identity") }

// Groups returns the groups that a document names without wildcards.
func Groups(text string) []string {
	d, _ := parse("", text) // an invalid document names none
	return namedValues(d.rules, telemetry.FleetGroup)
}

func namedValues(rules []*rule, variable string) (values []string) {
	for _, r := range rules {
		for _, c := range r.who {
			if c.name == variable {
				values = append(values, c.values...)
			}
		}
	}
	return slices.DeleteFunc(values, func(v string) bool { return strings.ContainsAny(v, "*?") })
}

// example turns a pattern into a name that no narrower pattern matches.
var example = strings.NewReplacer("*", "\x00", "?", "\x00", "+", "\x00", "#", "\x00/\x00")

// Lost describes one permission that a client would lose, or returns "". The subjects differ if its attributes change too.
// filters are its subscriptions.
func (c *Change) Lost(before, after *Subject, filters []string) string {
	if !c.after.strict {
		return ""
	}
	old := c.before.grants(before)
	next := c.after.grants(after)
	loses := func(a auth.Action, name string) bool {
		return !allows(judge(next, a, name).now) && (!c.before.strict || allows(judge(old, a, name).now))
	}
	if loses(auth.Connect, before.ID) {
		return "connect"
	}
	if topic := "devices/" + before.ID + "/telemetry"; before.Identity == "" && len(filters) == 0 && loses(auth.Publish, topic) {
		return "publish " + topic
	}
	for _, filter := range filters {
		if loses(auth.Subscribe, filter) {
			return "subscribe " + filter
		}
	}
	for _, g := range probes(old, next) {
		topic := example.Replace(g.pattern)
		for i, action := range auth.Actions {
			if a := auth.Action(i); a != auth.Connect && g.rule.actions&bits(a) != 0 && loses(a, topic) {
				return action + " " + g.pattern
			}
		}
	}
	return ""
}

// probes returns the topic patterns on which a permission can be lost: those that were allowed, those that are denied, and their overlaps.
func probes(old, next []grant) []grant {
	allowed := slices.DeleteFunc(slices.Clone(old), func(g grant) bool { return !g.topics || g.rule.deny })
	all := slices.Clip(allowed)
	for _, denied := range next {
		if !denied.topics || !denied.rule.deny {
			continue
		}
		all = append(all, denied)
		for _, g := range allowed {
			all = append(all, grant{narrow(denied.pattern, g.pattern), denied.rule, true})
		}
	}
	return all
}

// narrow replaces the wildcard levels of a pattern with the levels of another.
func narrow(pattern, other string) string {
	levels := strings.Split(pattern, "/")
	others := strings.Split(other, "/")
	for i := 0; i < min(len(levels), len(others)) && others[i] != "#"; i++ {
		if levels[i] == "#" {
			return strings.Join(append(levels[:i], others[i:]...), "/")
		}
		if strings.ContainsAny(levels[i], "+*?") && others[i] != "+" {
			levels[i] = others[i]
		}
	}
	return strings.Join(levels, "/")
}
