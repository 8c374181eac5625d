package rules

import (
	"hash/maphash"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// By definition, a message that brings a latest value evaluates all rules for its device. To save time, it evaluates only those
// whose result can differ from last time.

// settled records that all rules have been evaluated for a device. The zero value means that they must be.
type settled struct {
	valid      bool
	revision   uint64 // of the device's attributes
	attributes uint64 // hash of the values that device filters use
}

// Observes implements readings.Observer.
func (s *State) Observes() bool { return len(s.rules) > 0 }

// Number implements readings.Observer.
func (s *State) Number(series *device.Series, x float64) {
	w := s.watched(series.Sensor)
	if w == nil {
		return
	}
	for _, rule := range w.forecasts {
		s.dirty.set(rule)
	}
	switch {
	case !series.Known || s.deps.Texts.Of(series.Device) != nil && s.deps.Texts.Latest(series.Device, w.name) != nil:
		w.markAll(s.dirty)
	case w.inGap(x) && w.inGap(series.Value), x == series.Value:
	default:
		w.markBetween(s.dirty, min(x, series.Value), max(x, series.Value))
	}
}

// Text implements readings.Observer.
func (s *State) Text(sensor string) {
	if w := s.index.byName[sensor]; w != nil {
		w.markAll(s.dirty)
	}
}

// Reset implements readings.Observer.
func (s *State) Reset(dev uint32) {
	if dev < s.devices.Len() {
		s.devices.At(dev).settled = settled{}
	}
}

// Message implements readings.Observer.
func (s *State) Message(at device.At, dev uint32, e *block.Entry) {
	d := s.of(dev)
	if !s.settle(at, dev, &d.settled) {
		for number := range s.index.rules {
			s.dirty.set(number)
		}
	}
	for i := range d.tracks {
		if t := &d.tracks[i]; t.quiet != e.Quiet || t.rule.elapsed(&t.progress, e.Time) {
			s.dirty.set(t.rule.number)
		}
	}
	for number := range s.dirty.drain {
		s.evaluate(at, dev, s.index.rules[number], e)
	}
}

// settle records that a device is being evaluated. It reports whether it was settled before, with the same attributes.
func (s *State) settle(at device.At, dev uint32, c *settled) bool {
	was := *c
	if c.valid = true; len(s.index.attributes) == 0 {
		return was.valid
	}
	if c.revision = s.deps.Attributes.Revision(dev); was.valid && c.revision == was.revision {
		return true
	}
	if c.revision == at.Serial() { // another message of this entry may change them again, without a new revision
		c.revision = math.MaxUint64
	}
	c.attributes = 0
	for _, key := range s.index.attributes {
		c.attributes *= 31
		if value, ok := s.deps.Attributes.Value(dev, key); ok {
			c.attributes += 1 + maphash.String(s.seed, value)
		}
	}
	return was.valid && c.attributes == was.attributes
}

// latest returns the values of a rule's sensors. They are valid until the next call.
func (s *State) latest(dev uint32, r *Rule) []filter.Latest {
	s.scratch = s.scratch[:0]
	for _, sensor := range r.sensors {
		var v filter.Latest
		if n := s.deps.Devices.FindSeries(dev, sensor); n != device.None {
			series := s.deps.Devices.Series.Peek(n)
			v = filter.Latest{HasNumber: series.Known, Number: series.Value, Time: series.Time}
		}
		if text := s.deps.Texts.Latest(dev, sensor); text != nil && (!v.HasNumber || text.Time >= v.Time) {
			v.IsText, v.Text, v.Time = true, text.Text, text.Time
		}
		s.scratch = append(s.scratch, v)
	}
	return s.scratch
}

// evaluate runs one rule for a message.
func (s *State) evaluate(at device.At, dev uint32, r *installed, e *block.Entry) {
	if r.Within > 0 {
		s.followTrend(dev, r)
	}
	d, in := s.devices.At(dev), s.inputs(dev, r)
	i, found := slices.BinarySearchFunc(d.tracks, r.Name, func(t track, name string) int { return strings.Compare(t.rule.Name, name) })
	if !found {
		if !s.selects(r.Rule, dev) || !r.holds(in) {
			return
		}
		d.tracks = slices.Insert(d.tracks, i, track{rule: r, quiet: e.Quiet})
	}
	switch t := &d.tracks[i]; {
	case e.Monitored && t.quiet:
		s.abandon(at, t, e.Time)
		d.settled.valid = false
	case e.Quiet && !t.quiet, !found && (e.Monitored || s.deps.Anomalies.Muted(s.id(dev))), s.delegated(dev, t):
		d.settled.valid = false // the next message must make up for this one
	case found && s.obsolete(dev, t):
		s.abandon(at, t, e.Time)
		d.settled.valid = false
	default:
		if t.quiet && !e.Quiet { // live data starts over, so that receivers hear of a condition that continues
			s.abandon(at, t, e.Time)
			t.quiet = false
		}
		s.step(at, dev, t, in, e)
	}
	if d.tracks[i].phase == idle {
		d.tracks = slices.Delete(d.tracks, i, i+1)
	}
}

func (s *State) step(at device.At, dev uint32, t *track, in inputs, e *block.Entry) {
	phase, since := t.phase, t.since
	s.effects = effects{s: s, at: at, dev: dev, track: t, now: e.Received, late: e.Received-e.Time > staleAfter.Microseconds()}
	t.rule.step(&t.progress, in, e.Time, &s.effects)
	if t.phase != phase || t.since != since {
		t.received, t.late = e.Received, s.effects.late
	}
	if t.phase == idle && s.effects.full {
		t.rule.counters.Missed++
	}
}

// effects carries out the transitions of one track.
type effects struct {
	s     *State
	at    device.At
	dev   uint32
	track *track
	now   int64 // receive time
	late  bool  // the reading is older than staleAfter
	full  bool  // the list of anomalies had no room
}

func (x *effects) open(time int64, c Cause) bool {
	s, t := x.s, x.track
	if x.now < s.deps.Anomalies.MaintenanceUntil(x.dev) {
		return false
	}
	alert, ok := s.deps.Anomalies.OpenRuleAlert(x.at, telemetry.Anomaly{
		Device: s.id(x.dev), Sensor: c.Sensor, Opened: time, Severity: t.rule.Severity, Cause: anomalies.RulePrefix + t.rule.Name,
		Value: c.Value, Expected: c.Threshold, Low: math.NaN(), High: math.NaN(), Shares: c.Detail(),
	}, t.quiet)
	if x.full = !ok; !ok {
		return false
	}
	if t.alert, t.stale = alert, x.late; !t.quiet {
		s.enqueue(x.at, x.dev, queued{t.rule, false}, t.stale)
	}
	return true
}

// close acts even on a late reading if the opening did, so that what was switched on is switched off.
func (x *effects) close(time int64) {
	s, t := x.s, x.track
	if s.deps.Cleared != nil {
		s.deps.Cleared(t.alert.ID)
	}
	if s.deps.Anomalies.CloseRuleAlert(x.at, t.alert, time); !t.quiet {
		s.enqueue(x.at, x.dev, queued{t.rule, true}, t.stale && x.late)
	}
}
