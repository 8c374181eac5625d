package sensor

import (
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
)

// summary has the declarations that match a name. Apply asks about every reading, so it holds the answers that do not depend
// on the device.
type summary struct {
	candidates []*compiled
	hasCodes   bool

	minChange       float64
	minChangeVaries bool
	valid           valueRange
	validVaries     bool
}

var unmatched = summary{valid: undeclared.valueRange()}

type valueRange struct {
	low, high float64
	declared  bool
}

func (d *Declaration) valueRange() valueRange {
	r := valueRange{math.Inf(-1), math.Inf(1), d.Min != nil || d.Max != nil}
	if d.Min != nil {
		r.low = *d.Min
	}
	if d.Max != nil {
		r.high = *d.Max
	}
	return r
}

func (s *State) summaryOf(name uint32) *summary {
	if int(name) >= len(s.byNumber) {
		s.summarize()
	}
	return s.byNumber[name]
}

// summarize adds the new names of the registry.
func (s *State) summarize() {
	for _, name := range s.devices.Names()[len(s.byNumber):] {
		candidates := s.matching(name)
		if len(candidates) == 0 {
			s.byNumber = append(s.byNumber, &unmatched)
			continue
		}
		fallback := s.first(device.None, candidates)
		sum := &summary{candidates: candidates, minChange: fallback.minChange(), valid: fallback.valueRange()}
		for _, d := range candidates {
			sum.hasCodes = sum.hasCodes || len(d.ErrorCodes) > 0
			sum.minChangeVaries = sum.minChangeVaries || d.minChange() != sum.minChange
			sum.validVaries = sum.validVaries || d.valueRange() != sum.valid
		}
		s.byNumber = append(s.byNumber, sum)
	}
}

// Allows reports whether a value of a series is valid. The State may be nil.
func (s *State) Allows(series *device.Series, x float64) bool {
	if s == nil || s.Empty() {
		return true
	}
	candidates := s.summaryOf(series.Sensor).candidates
	return !slices.ContainsFunc(candidates, func(d *compiled) bool { return !d.Allows(x) }) || s.first(series.Device, candidates).Allows(x)
}

// IsErrorCode implements readings.Declarations.
func (s *State) IsErrorCode(series *device.Series, x float64) bool {
	sum := s.summaryOf(series.Sensor)
	if !sum.hasCodes {
		return false
	}
	for _, d := range sum.candidates {
		if d.hasCode(x, x) {
			return s.first(series.Device, sum.candidates).hasCode(x, x)
		}
	}
	return false
}

// MinChange implements anomalies.Declarations.
func (s *State) MinChange(series *device.Series) float64 {
	sum := s.summaryOf(series.Sensor)
	if sum.minChangeVaries {
		return s.first(series.Device, sum.candidates).minChange()
	}
	return sum.minChange
}

// Range implements anomalies.Declarations.
func (s *State) Range(series *device.Series) (low, high float64, declared bool) {
	sum := s.summaryOf(series.Sensor)
	r := sum.valid
	if sum.validVaries {
		r = s.first(series.Device, sum.candidates).valueRange()
	}
	return r.low, r.high, r.declared
}

// OfSeries is Of for a series of the registry.
func (s *State) OfSeries(series *device.Series) *Declaration {
	if s == nil || s.Empty() {
		return &undeclared.Declaration
	}
	return &s.first(series.Device, s.summaryOf(series.Sensor).candidates).Declaration
}

// ShortestHold returns the shortest Declaration.MaxHold among the sensors of a device, or 0 if none declares an interval.
func (s *State) ShortestHold(dev uint32) (shortest int64) {
	include := func(d *Declaration) {
		if hold := d.MaxHold(); hold > 0 && (shortest == 0 || hold < shortest) {
			shortest = hold
		}
	}
	for n := range s.devices.EachSeries(dev) {
		if series := s.devices.Series.Peek(n); !series.Derived() {
			include(s.OfSeries(series))
		}
	}
	for _, text := range s.states.Of(dev) {
		include(s.Of(dev, text.Name))
	}
	return shortest
}

// Declares reports whether a setting declares a sensor for a device, and whether it selects its devices.
func (s *State) Declares(dev uint32, name string) (declared, selective bool) {
	d := s.ofName(dev, name)
	return d != &undeclared, d.selector != nil
}
