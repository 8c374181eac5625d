package rules

import (
	"math"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// cache has the results for a device that depend only on the rules, its attributes and its shadows. It is not replicated.
type cache struct {
	index    *index // for which it was computed; nil if it is invalid
	settled  bool   // all indexed rules have been evaluated on the current values
	seen     uint32 // generation of the index at the latest message; settled does not cover later edits
	selected bitset
	statics  []filter.Latest // of index.statics
	bounds   []float64       // of index.bounds
}

// refresh returns a device with a valid cache.
func (s *State) refresh(dev uint32) *perDevice {
	d := s.of(dev)
	if d.cache.index != s.index {
		s.fillCache(dev, d)
	}
	return d
}

func (s *State) fillCache(dev uint32, d *perDevice) {
	x := s.index
	c, complete := s.carryCache(dev, &d.cache)
	if complete {
		d.cache = c
		return
	}
	c.statics = make([]filter.Latest, len(x.statics))
	c.bounds = make([]float64, len(x.bounds))
	for i, in := range x.statics {
		c.statics[i] = s.deviceInput(dev, in, 0)
	}
	for i, b := range x.bounds {
		s.live.prepare(b.rule.Rule)
		for k, slot := range b.rule.slots {
			if slot >= 0 {
				s.live.values[k] = c.statics[slot]
			}
		}
		c.bounds[i] = b.term.Value(s.live.values[b.offset:])
	}
	d.cache = c
}

// deviceInput returns an input that is not a reading.
func (s *State) deviceInput(dev uint32, in *input, now int64) (v filter.Latest) {
	switch in.Kind {
	case filter.InputAttribute:
		return parseValue(s.deps.Device(dev).Attribute(in.Key))
	case filter.InputShadow:
		return parseValue(s.deps.Shadow(s.id(dev), in.Key))
	case filter.InputMeasure:
		v.Number, v.HasNumber = s.deps.Device(dev).Measure(in.Measure, now)
	case filter.InputSilence:
		v.Number, v.HasNumber = s.silence(dev, now), true
	case filter.InputFilter:
		s.subject = filter.DeviceAt{Device: s.deps.Device(dev), Now: now}
		if v.HasNumber = true; in.Filter.Matches(&s.subject) {
			v.Number = 1
		}
	}
	return v
}

// silence returns the seconds since a device was last seen.
func (s *State) silence(dev uint32, now int64) float64 {
	return float64(max(now-s.lastSeen(dev), 0)) / 1e6
}

func (s *State) lastSeen(dev uint32) int64 { return s.deps.Devices.Devices.Peek(dev).LastSeen }

func parseValue(text string, exists bool) filter.Latest {
	switch {
	case !exists:
		return filter.Latest{}
	case text == "true":
		return filter.Latest{HasNumber: true, Number: 1}
	case text == "false":
		return filter.Latest{HasNumber: true}
	}
	x, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	if err != nil || math.IsNaN(x) || math.IsInf(x, 0) {
		return filter.Latest{IsText: true, Text: text}
	}
	return filter.Latest{HasNumber: true, Number: x}
}

// load gives the live evaluator the latest values of a device.
func (s *State) load(dev uint32) *perDevice {
	return s.loadValues(dev, s.refresh(dev))
}

func (s *State) loadValues(dev uint32, d *perDevice) *perDevice {
	e := &s.live
	e.rows, e.changes = e.rows[:0], &d.changes
	e.sensors, e.dev = s.deps.Sensors, dev
	e.replaysWithoutAlerting = s.replaysWithoutAlerting()
	e.seriesTracks = !s.replaysWithoutSeriesTracks()
	for n := range s.deps.Devices.EachSeries(dev) {
		series := s.deps.Devices.Series.Peek(n)
		if w := s.watchedNumber(series.Sensor); w != nil && series.Known && s.deps.Sensors.Allows(series, series.Value) {
			e.rows = append(e.rows, row{seriesName: w.seriesName, value: filter.Latest{HasNumber: true, Number: series.Value, Time: series.Time}})
		}
	}
	e.sortRows()
	texts := s.deps.Texts.Of(dev)
	for i := range texts {
		text := &texts[i]
		if w := s.index.watchedName(text.Name); w != nil && text.Known {
			if v := &e.row(w.seriesName).value; !v.HasNumber || text.Time >= v.Time {
				v.IsText, v.Text, v.Time = true, text.Text, text.Time
				s.followSwitch(v)
			}
		}
	}
	for i := range d.overrides {
		if o := &d.overrides[i]; o.deleted || known(&o.value) {
			o.apply(e.row(o.seriesName))
		}
	}
	s.loadPlanned(dev, d.plan)
	return d
}

// holds evaluates the condition of a rule for the device that is loaded, and leaves the inputs in the live evaluator.
func (s *State) holds(dev uint32, d *perDevice, r *installed, p *progress, now int64) bool {
	e := &s.live
	e.received = now
	e.prepare(r.Rule)
	for i, slot := range r.slots {
		switch in := &r.inputs[i]; {
		case slot >= 0:
			e.values[i] = d.cache.statics[slot]
		case in.series == nil && (!in.isGauge() || e.gauge(in) == nil):
			e.values[i] = s.deviceInput(dev, in, now)
		}
	}
	var trend line
	if r.Within > 0 {
		if i, found := d.findTrend(r); found {
			trend = d.trends[i].line
		}
	}
	return e.choose(r.Rule, p, trend)
}

// deviceInputs returns the inputs of a rule that are not readings, for a replay.
func (s *State) deviceInputs(dev uint32, r *Rule) []filter.Latest {
	values := make([]filter.Latest, len(r.inputs))
	for i := range r.inputs {
		if in := &r.inputs[i]; in.isStatic() {
			values[i] = s.deviceInput(dev, in, 0)
		}
	}
	return values
}

// isStatic reports whether the input changes only with an attribute or a shadow.
func (in *input) isStatic() bool {
	return in.Kind == filter.InputAttribute || in.Kind == filter.InputShadow || in.Kind == filter.InputFilter && !in.Filter.UsesHealth()
}

// followSwitch keeps a rule working after a switch has become a series of texts, which then include "on" and "off".
func (s *State) followSwitch(v *filter.Latest) {
	if !v.HasNumber || s.below(feature.Version14) {
		return
	}
	if value, ok := telemetry.NumberIn(v.Text); ok && value.Kind == telemetry.KindBool {
		v.Number = value.Float64()
	}
}
