package filter

import (
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

// Within reports whether the form of an expression guarantees that it selects only members of some groups.
func (e *Expression) Within(groups []string) bool { return within(e.root, groups) }

func within(n node, groups []string) bool {
	switch n := n.(type) {
	case allOf:
		return slices.ContainsFunc(n, func(part node) bool { return within(part, groups) })
	case anyOf:
		return !slices.ContainsFunc(n, func(part node) bool { return !within(part, groups) })
	case *comparison:
		other := func(v value) bool { return v.numeric || !slices.Contains(groups, v.text) }
		return n.of.kind == fieldAttribute && n.of.key == telemetry.FleetGroup && n.op == "=" && !slices.ContainsFunc(n.values, other)
	}
	return false
}
