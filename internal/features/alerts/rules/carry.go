package rules

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/filter"
)

// An edit replaces the index. Each device's cache is carried over when it is next used, so only the edited rules are evaluated again.

// predecessorsMax bounds the indexes that the caches of silent devices keep in memory.
const predecessorsMax = 8

// lineage relates an index to those that it has replaced.
type lineage struct {
	versions  []*Rule // by number; unlike installed.Rule, an edit does not change them
	selectors filter.Index
	scratch   bitset

	generation   uint32
	newestFirst  []*installed  // the indexed rules
	predecessors []predecessor // oldest first
}

// predecessor converts the caches of an earlier index.
type predecessor struct {
	index       *index
	numbers     []int        // by earlier number; -1 if the rule was edited or removed
	edited      filter.Index // the selectors of the rules that it lacks
	sameStatics bool
}

// succeed lets the index use the caches of the previous one and of its predecessors. It returns the index that expires, or nil.
func (x *index) succeed(previous *index) (expired *index) {
	if x.replaysWithoutAlerting != previous.replaysWithoutAlerting {
		return previous
	}
	x.generation = previous.generation + 1
	numbers := make(map[*Rule]int, len(x.rules))
	for _, r := range x.rules {
		numbers[r.Rule] = r.number
		if !slices.Contains(previous.versions, r.Rule) {
			r.generation = x.generation
		}
		if r.indexed {
			x.newestFirst = append(x.newestFirst, r)
		}
	}
	slices.SortFunc(x.newestFirst, func(a, b *installed) int { return cmp.Compare(b.generation, a.generation) })
	earlier := previous.predecessors
	previous.predecessors = nil
	if len(earlier) == predecessorsMax {
		expired = earlier[0].index
		earlier = earlier[1:]
	}
	for i := range earlier {
		x.addPredecessor(earlier[i].index, numbers)
	}
	x.addPredecessor(previous, numbers)
	return expired
}

func (x *index) addPredecessor(old *index, numbers map[*Rule]int) {
	p := predecessor{index: old, sameStatics: slices.Equal(old.statics, x.statics) && slices.Equal(old.bounds, x.bounds)}
	kept := make(bitset, len(x.indexed))
	for _, r := range old.versions {
		number, exists := numbers[r]
		if exists {
			kept.set(number)
		} else {
			number = -1
		}
		p.numbers = append(p.numbers, number)
	}
	for _, r := range x.rules {
		if !kept.has(r.number) {
			p.edited.Add(r.number, r.devices)
		}
	}
	x.predecessors = append(x.predecessors, p)
}

// carryCache returns a device's cache for the current index. Unless it is complete, its statics and bounds must be replaced.
func (s *State) carryCache(dev uint32, old *cache) (c cache, complete bool) {
	x := s.index
	if x.scratch == nil {
		x.scratch = make(bitset, len(x.indexed))
	}
	clear(x.scratch)
	selectors := &x.selectors
	for i := range x.predecessors {
		p := &x.predecessors[i]
		if p.index != old.index {
			continue
		}
		c = *old
		complete = p.sameStatics
		selectors = &p.edited
		for number := range old.selected.all {
			if p.numbers[number] >= 0 {
				x.scratch.set(p.numbers[number])
			}
		}
	}
	selectors.Match(s.deps.Device(dev), x.scratch.set)
	c.index = x
	c.selected = x.intern(x.scratch)
	return c, complete
}

// markEdited marks the rules that were edited since a device's previous message.
func (s *State) markEdited(d *perDevice) {
	for _, r := range s.index.newestFirst {
		if r.generation <= d.cache.seen {
			break
		}
		if r.Within > 0 || d.cache.selected.has(r.number) { // evaluation also drops the trend of an unselected device
			s.dirty.set(r.number)
		}
	}
	d.cache.seen = s.index.generation
}

// all yields the members in ascending order.
func (b bitset) all(yield func(int) bool) {
	for i, word := range b {
		for ; word != 0; word &= word - 1 {
			if !yield(i*64 + bits.TrailingZeros64(word)) {
				return
			}
		}
	}
}
