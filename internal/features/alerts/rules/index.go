package rules

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"math/bits"
	"slices"
	"sort"
	"strings"

	"github.com/sluice-iot/sluice/shard/device/filter"
)

// index finds the rules that a reading may affect. It is replaced whenever the rules change.
type index struct {
	rules                  []*installed      // sorted by name
	texts                  map[string]string // their documents; unlike rules, safe to read without the lock
	replaysWithoutAlerting bool

	indexed, unindexed bitset       // the rules that messages evaluate
	swept, polled      []*installed // those that are evaluated without a message, by severity
	settling           []*installed // see Rule.maySettle

	attributes      []string // that the rules use, sorted
	statics         []*input // distinct
	bounds          []bound
	sensors         map[string]bool // the names that rules use, with their tags if they have any
	gauges, shadows bool            // some rule uses one

	screen screen
	lineage

	// These grow on demand.
	byNumber   []*watched // by the registry's number of the name
	byName     map[string]*watched
	uses       map[string]*uses // shared by the series of one sensor
	selections map[string]bitset
}

// cachedMax bounds index.byName and index.selections.
const cachedMax = 1 << 14

// bound is a threshold that differs between devices.
type bound struct {
	rule   *installed
	offset int // see Rule.eachTest
	term   *filter.Term
}

// watched is a series that rules read.
type watched struct {
	*seriesName
	*uses
}

// uses has the rules that read a series.
type uses struct {
	all        bitset
	always     bitset      // those that need every reading
	computed   bitset      // those that need every change
	bounds     []int       // in index.bounds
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
	words := (len(s.rules) + 63) / 64
	x := &index{
		texts: map[string]string{}, replaysWithoutAlerting: s.replaysWithoutAlerting(), indexed: make(bitset, words), unindexed: make(bitset, words),
		sensors: map[string]bool{}, byName: map[string]*watched{}, uses: map[string]*uses{}, selections: map[string]bitset{},
	}
	x.screen = screen{positions: map[screenKey]int{}, idle: make(bitset, words)}
	slots := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(s.rules)) {
		x.addRule(s.rules[name])
		x.addInputs(s.rules[name], slots)
		x.screen.add(s.rules[name])
	}
	slices.SortFunc(x.swept, bySeverity)
	slices.SortFunc(x.polled, bySeverity)
	x.attributes = slices.Compact(slices.Sorted(slices.Values(x.attributes)))
	s.index, s.dirty = x, make(bitset, words)
}

func (x *index) addRule(r *installed) {
	r.number = len(x.rules)
	x.rules = append(x.rules, r)
	x.texts[r.Name] = r.Text
	x.versions = append(x.versions, r.Rule)
	x.selectors.Add(r.number, r.devices)
	x.attributes = append(x.attributes, r.Attributes()...)
	if r.indexed {
		x.indexed.set(r.number)
	} else if !r.Health {
		x.unindexed.set(r.number)
	}
	if r.usesChange && r.maySettle() {
		x.settling = append(x.settling, r)
	}
	if r.polled {
		x.polled = append(x.polled, r)
	} else if r.Version != 0 {
		x.swept = append(x.swept, r)
	}
	r.eachTest(func(offset int, t *filter.Test) {
		dynamic := func(i int) bool { return !r.inputs[offset+i].isStatic() }
		if r.indexed && t.Left != nil && t.Left.IsInput() && !slices.ContainsFunc(t.Right.Inputs(), dynamic) {
			x.bounds = append(x.bounds, bound{r, offset, t.Right})
		}
	})
}

// addInputs registers the inputs of a rule. slots has the positions in statics by name.
func (x *index) addInputs(r *installed, slots map[string]int) {
	r.slots = slices.Repeat([]int{-1}, len(r.inputs))
	for i, name := range r.sensors {
		switch in := &r.inputs[i]; {
		case in.series != nil:
			x.sensors[in.Key] = true
		case in.isGauge():
			x.gauges = true
		case in.isStatic():
			if _, ok := slots[name]; !ok {
				slots[name] = len(x.statics)
				x.statics = append(x.statics, in)
			}
			r.slots[i] = slots[name]
			x.shadows = x.shadows || in.Kind == filter.InputShadow
		}
	}
}

// intern returns a copy of a selection, which devices with the same one share.
func (x *index) intern(selected bitset) bitset {
	key := make([]byte, 0, 128)
	for _, word := range selected {
		key = binary.LittleEndian.AppendUint64(key, word)
	}
	if shared, ok := x.selections[string(key)]; ok {
		return shared
	}
	selected = slices.Clone(selected)
	if len(x.selections) < cachedMax {
		x.selections[string(key)] = selected
	}
	return selected
}

// watchedName returns a series, or nil if no rule reads it. It does not retain name.
func (x *index) watchedName(name string) *watched {
	w, ok := x.byName[name]
	if !ok {
		if len(x.byName) >= cachedMax {
			clear(x.byName)
		}
		name = strings.Clone(name)
		w = x.watch(name)
		x.byName[name] = w
	}
	return w
}

func (x *index) watch(name string) *watched {
	n := parseSeriesName(name)
	key := n.base
	if x.sensors[name] {
		key = name
	} else if !x.sensors[key] && (n.rank == 0 || !x.gauges) {
		return nil
	}
	if x.uses[key] == nil {
		x.uses[key] = x.usesOf(n)
	}
	if x.uses[key].all.empty() {
		return nil
	}
	return &watched{n, x.uses[key]}
}

func (x *index) usesOf(n *seriesName) *uses {
	words := len(x.indexed)
	u := &uses{all: make(bitset, words), always: make(bitset, words), computed: make(bitset, words)}
	for _, r := range x.rules {
		if !r.reads(n) {
			continue
		}
		if u.all.set(r.number); r.Within > 0 || !r.indexed {
			u.always.set(r.number)
			continue
		}
		r.eachTest(func(offset int, t *filter.Test) {
			reads := func(i int) bool { return r.inputs[offset+i].reads(n) }
			switch i := slices.Index(x.bounds, bound{r, offset, t.Right}); {
			case t.Left == nil && (t.Numeric || t.Converted) && reads(t.Sensor):
				u.thresholds = append(u.thresholds, threshold{t.Number, r.number})
			case i >= 0 && reads(t.Sensor):
				u.bounds = append(u.bounds, i)
			case slices.ContainsFunc(append(t.Left.Inputs(), t.Right.Inputs()...), reads):
				u.computed.set(r.number)
			}
		})
	}
	slices.SortFunc(u.thresholds, func(a, b threshold) int { return cmp.Compare(a.value, b.value) })
	return u
}

// watchedNumber returns the series with a number in the registry, or nil if no rule uses it.
func (s *State) watchedNumber(sensor uint32) *watched {
	x := s.index
	for int(sensor) >= len(x.byNumber) {
		x.byNumber = append(x.byNumber, x.watch(s.deps.Devices.Name(uint32(len(x.byNumber)))))
	}
	return x.byNumber[sensor]
}

// markAll marks every rule that uses the sensor.
func (w *watched) markAll(dirty bitset) { dirty.add(w.all) }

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

func (b bitset) unset(i int) { b[i/64] &^= 1 << (i % 64) }

func (b bitset) intersects(other bitset) bool {
	for i := range b {
		if b[i]&other[i] != 0 {
			return true
		}
	}
	return false
}

func (b bitset) has(i int) bool { return b[i/64]&(1<<(i%64)) != 0 }

func (b bitset) empty() bool {
	return !slices.ContainsFunc(b, func(word uint64) bool { return word != 0 })
}

func (b bitset) add(other bitset) {
	for i := range b {
		b[i] |= other[i]
	}
}

func (b bitset) keep(other bitset) {
	for i := range b {
		b[i] &= other[i]
	}
}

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
	s.renumbered++
	if s.index != nil {
		s.index.byNumber = nil
	}
}
