package rules

import (
	"cmp"
	"sort"

	"github.com/sluice-iot/sluice/shard/device"
)

// ID identifies a rule across renames.
func (r *Rule) ID() string { return cmp.Or(r.Origin, r.Name) }

// rename moves the installed rules whose IDs have other names in changes, and adds them to before. It returns the new names by
// the old ones, with "" for a rule that has lost its name to another.
func (s *State) rename(at device.At, changes map[string]*Rule, before map[*installed]*Rule) map[string]string {
	byID := map[string]*Rule{}
	for _, r := range changes {
		if r != nil && (byID[r.ID()] == nil || r.Name < byID[r.ID()].Name) { // the order of the map must not matter
			byID[r.ID()] = r
		}
	}
	names := map[string]string{}
	var moved []*installed
	for _, old := range s.index.rules {
		if r := byID[old.ID()]; r != nil && r.Name != old.Name {
			delete(s.rules, old.Name)
			names[old.Name] = r.Name
			before[old] = old.Rule
			old.Rule = r
			moved = append(moved, old)
		}
	}
	for _, r := range moved {
		if s.rules[r.Name] != nil {
			names[r.Name] = ""
		}
		s.rules[r.Name] = r
	}
	if len(moved) > 0 {
		s.deps.Anomalies.RenameRules(at, names)
	}
	return names
}

// followRenames takes the result of rename, and restores the order of a device's state.
func (d *perDevice) followRenames(names map[string]string) {
	if len(names) == 0 {
		return
	}
	for i := range d.histories {
		h := &d.histories[i]
		if name, renamed := names[h.ruleName()]; renamed {
			h.rule = name + h.rule[len(h.ruleName()):]
		}
	}
	// The generic sort would add its code for each type to the edge agent.
	sort.SliceStable(d.tracks, func(i, j int) bool { return d.tracks[i].rule.Name < d.tracks[j].rule.Name })
	sort.SliceStable(d.exact, func(i, j int) bool { return d.exact[i].rule.Name < d.exact[j].rule.Name })
	sort.SliceStable(d.trends, func(i, j int) bool { return d.trends[i].rule.Name < d.trends[j].rule.Name })
	sort.SliceStable(d.histories, func(i, j int) bool { return d.histories[i].rule < d.histories[j].rule })
}

// reportedRule returns the rule that an agent names, or nil. An agent that was offline still uses the name before a rename.
func (s *State) reportedRule(name string) *installed {
	if r := s.rules[name]; r != nil {
		return r
	}
	for _, r := range s.index.rules {
		if r.ID() == name {
			return r
		}
	}
	return nil
}
