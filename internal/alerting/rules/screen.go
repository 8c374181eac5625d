package rules

import (
	"unsafe"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/filter"
	"github.com/sluice-iot/sluice/internal/lib/prefetch"
)

// screen dismisses idle rules whose conditions do not hold, which is the usual case. Unlike the evaluator, it looks up each
// input once per message, however many rules use it.
type screen struct {
	positions map[screenKey]int
	values    []filter.Latest
	filled    []uint64 // the message for which each value was set
	message   uint64
	rules     []screened // by number
}

type screenKey struct {
	kind filter.InputKind
	name string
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
		}
		x.positions = append(x.positions, c.positions[key])
	}
	if r.Within == 0 && !r.polled {
		x.condition = r.condition.Rebind(x.positions)
	}
	c.rules = append(c.rules, x)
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
	for i, position := range x.positions {
		if c.filled[position] != c.message {
			c.filled[position] = c.message
			s.fill(&c.values[position], dev, d, r, i)
		}
	}
	return x.condition.Holds(c.values) == nil
}

// fill sets v to input i of an idle rule.
func (s *State) fill(v *filter.Latest, dev uint32, d *perDevice, r *installed, i int) {
	if slot := r.slots[i]; slot >= 0 {
		*v = d.cache.statics[slot]
		return
	}
	in := &r.inputs[i]
	source := s.live.source(in, "")
	switch {
	case source == nil:
		*v = s.deviceInput(dev, in, 0)
		return
	case in.Kind == filter.InputChange:
		*v = d.changes.follow(source, in.Window, s.live.received).change(source, s.live.received)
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
