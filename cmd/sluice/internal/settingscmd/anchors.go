package settingscmd

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

func hasAnchors(n *yaml.Node) bool {
	return n.Anchor != "" || n.Alias != nil || slices.ContainsFunc(n.Content, hasAnchors)
}

// expand returns a copy without anchors, aliases and merges, which keeps order and comments. yamljson.Reader.Value must have accepted the node.
func expand(n *yaml.Node) *yaml.Node {
	if n.Alias != nil {
		return expand(n.Alias)
	}
	out := *n
	out.Anchor = ""
	out.Content = nil
	for _, child := range n.Content {
		out.Content = append(out.Content, expand(child))
	}
	if n.Kind == yaml.MappingNode {
		out.Content = mergePairs(out.Content)
	}
	return &out
}

func mergePairs(content []*yaml.Node) (pairs []*yaml.Node) {
	var own, inherited []*yaml.Node
	for pair := range slices.Chunk(content, 2) {
		switch {
		case pair[0].Tag != "!!merge":
			own = append(own, pair...)
		case pair[1].Kind == yaml.MappingNode:
			inherited = append(inherited, pair[1].Content...)
		default:
			for _, source := range pair[1].Content {
				inherited = append(inherited, source.Content...)
			}
		}
	}
	seen := map[string]bool{}
	for pair := range slices.Chunk(slices.Concat(own, inherited), 2) {
		if !seen[pair[0].Value] {
			seen[pair[0].Value] = true
			pairs = append(pairs, pair...)
		}
	}
	return pairs
}
