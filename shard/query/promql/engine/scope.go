package engine

import (
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
)

// Scope limits every selector to the devices in some groups. The zero value limits nothing.
type Scope struct{ pattern string }

// ScopeOf returns the scope of groups whose names are valid UTF-8.
func ScopeOf(groups []string) Scope {
	quoted := make([]string, len(groups))
	for i, name := range groups {
		quoted[i] = regexp.QuoteMeta(name)
	}
	return Scope{strings.Join(quoted, "|")}
}

// restrict relies on the group label being reserved: devices cannot set it.
func (s Scope) restrict(matchers []*labels.Matcher) []*labels.Matcher {
	if s.pattern == "" {
		return matchers
	}
	return append(slices.Clip(matchers), labels.MustNewMatcher(labels.MatchRegexp, pushdown.GroupLabel, s.pattern))
}

func (s Scope) restrictAll(expr parser.Expr) {
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		if selector, ok := node.(*parser.VectorSelector); ok {
			selector.LabelMatchers = s.restrict(selector.LabelMatchers)
		}
		return nil
	})
}
