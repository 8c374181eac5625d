package rules

import (
	"cmp"
	"maps"
	"math"
	"math/bits"
	"slices"
	"sort"

	"github.com/sluice-iot/sluice/device/filter"
)

// index finds the rules that a reading may affect. It is replaced whenever the rules change.
type index struct {
	rules      []*installed      // sorted by name
	texts      map[string]string // their documents; unlike rules, safe to read without the lock
	byName     map[string]*watched
	byNumber   []*watched // by the registry's number of the name, as far as it was needed
	attributes []string   // that the rules' device filters use
}

// watched is a sensor that rules use.
type watched struct {
	name       string
	rules      []int       // all that use it
	forecasts  []int       // those that follow its trend, and so need every reading
	thresholds []threshold // ascending
	// No threshold lies strictly between these. It is the gap that the last search found; most devices of a fleet are in the same one.
	gapLow, gapHigh float64
}

func (w *watched) inGap(x float64) bool { return w.gapLow < x && x < w.gapHigh }

// threshold is a number with which a rule compares a sensor. The comparison can change only if a reading reaches or crosses it.
type threshold struct {
	value float64
	rule  int
}

func (s *State) reindex() {
	x := &index{texts: map[string]string{}, byName: map[string]*watched{}}
	for number, name := range slices.Sorted(maps.Keys(s.rules)) {
		r := s.rules[name]
		r.number, x.rules, x.texts[name] = number, append(x.rules, r), r.Text
		r.eachTest(func(sensor string, t *filter.Test) {
			w := x.byName[sensor]
			if w == nil {
				w = &watched{name: sensor}
				x.byName[sensor] = w
			}
			if w.rules = append(w.rules, number); t.Numeric {
				w.thresholds = append(w.thresholds, threshold{t.Number, number})
			}
		})
		if r.Within > 0 {
			w := x.byName[r.TrendSensor()]
			w.forecasts = append(w.forecasts, number)
		}
		if r.devices != nil {
			x.attributes = append(x.attributes, r.devices.Attributes()...)
		}
	}
	for _, w := range x.byName {
		w.rules = slices.Compact(w.rules)
		slices.SortFunc(w.thresholds, func(a, b threshold) int { return cmp.Compare(a.value, b.value) })
	}
	x.attributes = slices.Compact(slices.Sorted(slices.Values(x.attributes)))
	s.index, s.dirty = x, make(bitset, (len(x.rules)+63)/64)
}

// watched returns the sensor with a number in the registry, or nil if no rule uses it.
func (s *State) watched(sensor uint32) *watched {
	x := s.index
	for int(sensor) >= len(x.byNumber) {
		x.byNumber = append(x.byNumber, x.byName[s.deps.Devices.Name(uint32(len(x.byNumber)))])
	}
	return x.byNumber[sensor]
}

// markAll marks every rule that uses the sensor.
func (w *watched) markAll(dirty bitset) {
	for _, rule := range w.rules {
		dirty.set(rule)
	}
}

// markBetween marks the rules that have a threshold in [low, high].
func (w *watched) markBetween(dirty bitset, low, high float64) {
	list := w.thresholds
	first := sort.Search(len(list), func(i int) bool { return list[i].value >= low })
	if w.gapLow, w.gapHigh = math.Inf(-1), math.Inf(1); first > 0 {
		w.gapLow = list[first-1].value
	}
	if first < len(list) {
		w.gapHigh = list[first].value
	}
	for ; first < len(list) && list[first].value <= high; first++ {
		dirty.set(list[first].rule)
	}
}

// bitset is a set of rule numbers.
type bitset []uint64

func (b bitset) set(i int) { b[i/64] |= 1 << (i % 64) }

// drain yields the members in ascending order, and empties the set. The caller must not stop early.
func (b bitset) drain(yield func(int) bool) {
	for i, word := range b {
		for b[i] = 0; word != 0; word &= word - 1 {
			yield(i*64 + bits.TrailingZeros64(word))
		}
	}
}

// MarkNames implements device.NameHolder. The component only caches by number.
func (s *State) MarkNames([]bool) {}

// RenumberNames implements device.NameHolder.
func (s *State) RenumberNames([]uint32) {
	if s.index != nil {
		s.index.byNumber = nil
	}
}
