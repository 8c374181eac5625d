package rules

import "slices"

// Withheld is an action that a hold keeps from a device; see package hold.
type Withheld struct {
	Device  string
	Rule    string // its ID
	OnClear bool
	Event   int64
}

// ActingRules returns the sorted IDs of the rules with actions.
func (s *State) ActingRules() (ids []string) {
	for _, r := range s.rules {
		if r.OnOpen != nil || r.OnClear != nil {
			ids = append(ids, r.ID())
		}
	}
	slices.Sort(ids)
	return ids
}

// NamesByID returns the names of all rules.
func (s *State) NamesByID() map[string]string {
	names := make(map[string]string, len(s.rules))
	for name, r := range s.rules {
		names[r.ID()] = name
	}
	return names
}

func (s *State) withholds(dev uint32, q queued) bool {
	return s.Withhold != nil && s.Withhold(Withheld{Device: s.id(dev), Rule: q.rule.ID(), OnClear: q.onClear, Event: q.event})
}

// Requeue queues an action again, unless its rule or device is gone, or a newer action waits. It drops the opening action of an alert
// that has closed since.
func (s *State) Requeue(w Withheld) {
	dev, known := s.deps.Devices.Find(w.Device)
	i := slices.IndexFunc(s.index.rules, func(r *installed) bool { return r.ID() == w.Rule })
	if !known || i < 0 {
		return
	}
	r := s.index.rules[i]
	open := slices.ContainsFunc(s.of(dev).tracks, func(t track) bool { return t.rule == r && t.phase >= firing })
	superseded := slices.ContainsFunc(s.queue[dev], func(q queued) bool { return q.rule == r })
	if !superseded && (w.OnClear || open) {
		s.queue[dev] = append(s.queue[dev], queued{r, w.OnClear, w.Event})
	}
}
