package rules

import (
	"slices"
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/prefetch"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// screen dismisses idle rules whose conditions do not hold, which is the usual case. Unlike the evaluator, it looks up each
// input once per message, however many rules use it.
type screen struct {
	positions map[screenKey]int
	values    []filter.Latest
	filled    []uint64 // the message for which each value was set
	message   uint64
	rules     []screened // by number
	inputs    []screenInput
	guards    []guard
	idle      bitset // scratch space of dismissGuarded
}

type screenKey struct {
	kind filter.InputKind
	name string
}

type screenInput struct {
	*input
	slot int // in index.statics, or -1
}

// guard dismisses all rules that compare one term, such as the bits of a status word, at once.
type guard struct {
	*filter.Guard
	positions []int
	rules     bitset
}

type screened struct {
	condition *filter.Condition // on screen.values; nil if the rule needs the evaluator
	positions []int             // of its inputs
}

func (c *screen) add(r *installed) {
	var x screened
	for i, name := range r.sensors {
		key := screenKey{r.inputs[i].Kind, name}
		if _, ok := c.positions[key]; !ok {
			c.positions[key] = len(c.values)
			c.values, c.filled = append(c.values, filter.Latest{}), append(c.filled, 0)
			c.inputs = append(c.inputs, screenInput{&r.inputs[i], r.slots[i]})
		}
		x.positions = append(x.positions, c.positions[key])
	}
	if r.Within == 0 && !r.polled {
		x.condition = r.condition.Rebind(x.positions)
		c.addGuard(r, &x)
	}
	c.rules = append(c.rules, x)
}

func (c *screen) addGuard(r *installed, x *screened) {
	for _, t := range x.condition.Required() {
		g := t.Guard()
		if g == nil || t.Left == nil && r.indexed { // the index of thresholds covers this test
			continue
		}
		unfollowed := func(position int) bool {
			return c.inputs[position].Kind == filter.InputChange && !slices.Contains(g.Inputs(), position)
		}
		if slices.ContainsFunc(x.positions, unfollowed) {
			continue
		}
		i := slices.IndexFunc(c.guards, func(other guard) bool { return other.Merge(g) })
		if i < 0 {
			i = len(c.guards)
			c.guards = append(c.guards, guard{g, g.Inputs(), make(bitset, len(c.idle))})
		}
		c.guards[i].rules.set(r.number)
		return
	}
}

// dismissGuarded removes rules from the dirty ones for which dismisses would be true.
func (s *State) dismissGuarded(dev uint32, d *perDevice) {
	c := &s.index.screen
	if len(c.guards) == 0 || s.live.tagged {
		return
	}
	copy(c.idle, s.dirty)
	c.idle.keep(d.cache.selected)
	for i := range d.tracks {
		c.idle.unset(d.tracks[i].rule.number)
	}
	for i := range c.guards {
		g := &c.guards[i]
		if g.rules.intersects(c.idle) && g.Excludes(s.screenValues(dev, d, g.positions)) {
			for word := range s.dirty {
				s.dirty[word] &^= g.rules[word] & c.idle[word]
			}
		}
	}
}

// dismisses reports whether evaluate would only follow the changes of a rule, which it does instead.
func (s *State) dismisses(dev uint32, d *perDevice, number int) bool {
	c, r := &s.index.screen, s.index.rules[number]
	x := &c.rules[number]
	if x.condition == nil || s.live.tagged || !d.cache.selected.has(number) {
		return false
	}
	for i := range d.tracks {
		if d.tracks[i].rule == r {
			return false
		}
	}
	return x.condition.Holds(s.screenValues(dev, d, x.positions)) == nil
}

// screenValues returns the values of the screen, of which those at the given positions are current.
func (s *State) screenValues(dev uint32, d *perDevice, positions []int) []filter.Latest {
	c := &s.index.screen
	for _, position := range positions {
		if c.filled[position] == c.message {
			continue
		}
		c.filled[position] = c.message
		if in := c.inputs[position]; in.slot >= 0 {
			c.values[position] = d.cache.statics[in.slot]
		} else {
			s.fill(&c.values[position], dev, in.input)
		}
	}
	return c.values
}

// fill sets v to an input of an idle rule.
func (s *State) fill(v *filter.Latest, dev uint32, in *input) {
	source := s.live.source(in, "")
	switch {
	case source == nil:
		*v = s.deviceInput(dev, in, 0)
		return
	case in.Kind == filter.InputChange:
		*v = s.live.followChange(source, in).change(source, s.live.received)
	default:
		*v = source.value
	}
	if source.deleted {
		*v = filter.Latest{}
	}
}

// Prefetch implements readings.Prefetcher.
func (s *State) Prefetch(dev uint32, depth int) {
	if dev >= s.devices.Len() {
		return
	}
	switch d := s.devices.Peek(dev); depth {
	case 0:
		device.Prefetch(d)
	case 1:
		prefetchSlice(d.cache.bounds)
		prefetchSlice(d.changes)
		prefetchSlice(d.tracks)
	default:
		for i := range d.changes {
			if list := d.changes[i].samples; len(list) > 0 {
				device.Prefetch(&list[0])
				device.Prefetch(&list[len(list)-1])
			}
		}
	}
}

func prefetchSlice[T any](list []T) {
	if len(list) > 0 {
		prefetch.Lines(unsafe.Pointer(&list[0]), uintptr(len(list))*unsafe.Sizeof(list[0]))
	}
}
