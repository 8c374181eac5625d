package rules

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/telemetry"
)

// A reading for the future of a sensor that is declared as planned becomes the value of its series when its time comes. The
// shard keeps such readings even while no rule reads them, because a plan that is sent again counts as a duplicate.

// planMax bounds the planned values of a device. It covers six weeks of one sensor in steps of 15 minutes.
const planMax = 4096

// plan has the planned values of a device, ordered by time and series.
type plan struct {
	values  []plannedValue
	applied int64 // the values up to this time are in force; there is at most one of them for each series
}

type plannedValue struct {
	*seriesName
	value filter.Latest
}

func comparePlanned(a, b plannedValue) int {
	return cmp.Or(cmp.Compare(a.value.Time, b.value.Time), strings.Compare(a.name, b.name))
}

// inForce returns the values whose time has come. The plan may be nil.
func (p *plan) inForce() []plannedValue {
	if p == nil {
		return nil
	}
	return p.values[:sort.Search(len(p.values), func(i int) bool { return p.values[i].value.Time > p.applied })]
}

// pending returns the values whose time has not come. The plan may be nil.
func (p *plan) pending() []plannedValue {
	if p == nil {
		return nil
	}
	return p.values[len(p.inForce()):]
}

// due returns the time of the next value, or math.MaxInt64. The plan may be nil.
func (p *plan) due() int64 {
	if n := len(p.inForce()); p != nil && n < len(p.values) {
		return p.values[n].value.Time
	}
	return math.MaxInt64
}

func (p *plan) isFull() bool { return p != nil && len(p.values) >= planMax }

// add replaces a value for the same time and series. A full plan drops its last value.
func (p *plan) add(v plannedValue) {
	i, found := slices.BinarySearchFunc(p.values, v, comparePlanned)
	if found {
		p.values[i] = v
		return
	}
	p.values = slices.Insert(p.values, i, v)
	p.values = p.values[:min(len(p.values), planMax)]
}

// advance puts the values up to a time in force, and drops those that they replace.
func (p *plan) advance(now int64) {
	p.applied = now
	latest := map[string]int64{}
	for _, v := range p.inForce() {
		latest[v.name] = v.value.Time
	}
	p.values = slices.DeleteFunc(p.values, func(v plannedValue) bool {
		time, ok := latest[v.name]
		return ok && v.value.Time < time
	})
}

func (p *plan) clone() *plan {
	if p == nil {
		return nil
	}
	return &plan{values: slices.Clone(p.values), applied: p.applied}
}

// keepsPlans reports whether the shard needs the readings for the future.
func (s *State) keepsPlans() bool {
	return s.deps.Sensors.HasPlanned() && !s.replaysWithoutPlans()
}

func (s *State) hasPlans() bool {
	for dev := range s.devices.Len() {
		if s.devices.Peek(dev).plan != nil {
			return true
		}
	}
	return false
}

// isValidPlan reports whether the declaration of a series makes a value part of a plan.
func (s *State) isValidPlan(dev uint32, series string, v *filter.Latest) bool {
	declared := s.deps.Sensors.Of(dev, series)
	return declared.Type == sensor.Planned && (v.IsText || declared.Allows(v.Number))
}

// addPlanned keeps a reading for the future if it is a planned value.
func (s *State) addPlanned(dev uint32, time int64, reading *readings.Skipped) {
	v := skippedValue(reading, time)
	if reading.Status != telemetry.StatusGood || !s.isValidPlan(dev, reading.Sensor, &v) {
		return
	}
	d := s.of(dev)
	if d.plan == nil {
		d.plan = &plan{}
	}
	d.plan.add(plannedValue{d.plan.nameOf(reading.Sensor), v})
	d.cache.settled = false
}

// nameOf shares the parsed name among the values of a series.
func (p *plan) nameOf(series string) *seriesName {
	for _, v := range slices.Backward(p.values) {
		if v.name == series {
			return v.seriesName
		}
	}
	return parseSeriesName(strings.Clone(series))
}

// advancePlans must precede sweepChanged, which evaluates the new values.
func (s *State) advancePlans(now int64) {
	for dev := range s.devices.Len() {
		if now >= s.devices.Peek(dev).plan.due() {
			s.devices.At(dev).plan.advance(now)
			s.Changed(dev)
		}
	}
}

// loadPlanned gives the live evaluator the planned values that are newer than the readings of their series.
func (s *State) loadPlanned(dev uint32, p *plan) {
	for _, v := range p.inForce() {
		if s.index.watchedName(v.name) == nil || !s.isValidPlan(dev, v.name, &v.value) {
			continue
		}
		if r := s.live.row(v.seriesName); !known(&r.value) || r.value.Time < v.value.Time {
			o := override{seriesName: v.seriesName, value: v.value}
			o.apply(r)
		}
	}
}

// deletePlanned removes deleted readings from the plan of a device.
func (s *State) deletePlanned(dev uint32, deletion *telemetry.RangeDeletion) {
	if dev >= s.devices.Len() || s.devices.Peek(dev).plan == nil {
		return
	}
	d := s.devices.At(dev)
	d.plan.values = slices.DeleteFunc(d.plan.values, func(v plannedValue) bool {
		return v.name == deletion.Sensor && deletion.From <= v.value.Time && v.value.Time < deletion.To
	})
	if len(d.plan.values) == 0 {
		d.plan = nil
	}
	d.cache.settled = false
}
