package health

import (
	"maps"
	"slices"
	"strings"
)

// open says what everybody may do, with the nodes where that is so.
func open(c *Cluster, f *Findings) {
	nodes := map[string][]string{}
	for i := range c.Nodes {
		for _, what := range c.Nodes[i].Open {
			nodes[what] = append(nodes[what], string(c.Nodes[i].ID))
		}
	}
	for _, what := range slices.Sorted(maps.Keys(nodes)) {
		f.notice("%s (%s)", what, strings.Join(nodes[what], ", "))
	}
}
