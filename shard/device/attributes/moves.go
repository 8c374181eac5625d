package attributes

import (
	"bytes"
	"slices"
)

// HasHistory reports whether an attribute of a device has changed.
func (s *State) HasHistory(dev uint32) bool { return s.lists.Peek(dev).past != nil }

// Move is an earlier state of some attributes.
type Move struct {
	Name   string   // an attribute that has another value now
	Until  int64    // when the state ended
	Values []string // of all requested attributes
}

// Moves returns the states of some attributes after a time in which one had a known value other than its present one.
func (s *State) Moves(dev uint32, names []string, after int64) (moves []Move) {
	l := s.lists.Peek(dev)
	changed := func(name string) bool {
		a := s.named(l, name)
		return (a == nil || a.since > after) && bytes.Contains(l.past, []byte(name))
	}
	if l.past == nil || !slices.ContainsFunc(names, changed) {
		return nil
	}
	values := make([]string, len(names))
	var previous []string
	for from := range s.History(dev, names, values) {
		for i := 0; from > after && i < len(previous); i++ {
			if present, _ := s.Value(dev, names[i]); previous[i] != present && previous[i] != "" && previous[i] != Unknown {
				moves = append(moves, Move{names[i], from, previous})
				break
			}
		}
		previous = slices.Clone(values)
	}
	return moves
}
