package policy

import (
	"slices"
	"strings"
)

// ruleIndex finds the rules that can apply to an identity. An imported ACL has a rule for each user, and trying all of them
// for every client would take quadratic time. The lists have positions in Set.rules, in ascending order.
type ruleIndex struct {
	named   map[string][]int32 // rules that list their identities
	general []int32            // all others
}

func newRuleIndex(rules []*rule) *ruleIndex {
	x := &ruleIndex{named: map[string][]int32{}}
	for i, r := range rules {
		identities := r.identities()
		if identities == nil {
			x.general = append(x.general, int32(i))
		}
		for _, identity := range identities {
			if list := x.named[identity]; len(list) == 0 || list[len(list)-1] != int32(i) {
				x.named[identity] = append(list, int32(i))
			}
		}
	}
	return x
}

// identities returns the only identities to which the rule can apply, or nil if it does not list them.
func (r *rule) identities() []string {
	hasWildcard := func(value string) bool { return strings.ContainsAny(value, "*?") }
	for _, c := range r.who {
		if c.name == "identity" && len(c.values) > 0 && !slices.ContainsFunc(c.values, hasWildcard) {
			return c.values
		}
	}
	return nil
}

// rulesFor returns the rules that can apply to an identity, in their order.
func (s *Set) rulesFor(identity string) []*rule {
	if s.index == nil {
		return s.rules
	}
	positions := slices.Concat(s.index.general, s.index.named[identity])
	slices.Sort(positions)
	rules := make([]*rule, len(positions))
	for i, position := range positions {
		rules[i] = s.rules[position]
	}
	return rules
}
