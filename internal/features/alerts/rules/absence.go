package rules

import (
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// Redeclared is called after the declarations of sensors have changed.
func (s *State) Redeclared() {
	for dev := range s.devices.Len() {
		s.devices.At(dev).cache.settled = false
	}
}

// holdValid keeps the latest valid value of a series for the rules, because an invalid one is about to replace it.
func (s *State) holdValid(series *device.Series, w *watched) {
	d := s.of(series.Device)
	d.cache.settled = false
	o := d.override(w.seriesName)
	if o == nil {
		return
	}
	o.bad = true
	if !known(&o.value) && !o.deleted && series.Known && s.deps.Sensors.Allows(series, series.Value) {
		o.value = s.stored(series.Device, w.name)
		o.stamp = heldStamp
	}
}

// heldStamp marks an override whose value is a regular reading.
const heldStamp = math.MinInt64

// age returns the whole seconds since the latest good reading of a series.
func (r *row) age(now int64) filter.Latest {
	return filter.Latest{HasNumber: known(&r.value), Number: float64(max(0, now-r.value.Time) / second)}
}

// absent reports whether a null has ended the value of a series.
func (s *State) absent(dev uint32, source *row) bool {
	if text := s.deps.Texts.Latest(dev, source.name); text != nil && source.value.IsText {
		return text.Interrupted() && source.regular == nil
	}
	n := s.deps.Devices.FindSeries(dev, source.name)
	return n != device.None && s.deps.Devices.Series.Peek(n).Absent()
}

// staleProblem names a series whose value is no longer current.
func (s *State) staleProblem(dev uint32, source *row, now int64) problem {
	if source == nil || !known(&source.value) || s.replaysWithoutStaleInputs() {
		return problem{}
	}
	age := max(0, now-source.value.Time)
	if !s.absent(dev, source) && !s.deps.Sensors.Of(dev, source.name).Overdue(age) {
		return problem{}
	}
	return problem{Stale, source.name, "has had no value for " + duration.Approximate(time.Duration(age)*time.Microsecond)}
}

// neverSeen is the problem of a device that is only registered.
var neverSeen = problem{NeverSeen, "the device", "has never sent a message"}

// maySettle reports whether the condition may begin when the sensors of its changes fall silent.
func (r *Rule) maySettle() bool {
	zeros := slices.Repeat([]filter.Latest{{HasNumber: true}}, len(r.inputs))
	isOther := func(i int) bool { return r.inputs[i].Kind != filter.InputChange }
	for _, t := range r.condition.Required() {
		if g := t.Guard(); g != nil && !slices.ContainsFunc(g.Inputs(), isOther) && g.Excludes(zeros) {
			return false
		}
	}
	return r.usesChange && !r.polled
}

// pollSettled evaluates the rules whose changes have become 0 without a reading. Only idle ones need it; the others have timers.
func (s *State) pollSettled(at device.At, since int64) {
	for dev := uint32(0); s.settles() && dev < s.devices.Len(); dev++ {
		for _, r := range s.index.settling {
			end, time := s.devices.Peek(dev).changes.nextEnd(r.Rule, math.MinInt64)
			if at.Now < end || at.Now < since+reconnectGrace {
				continue
			}
			if at.Now-end > 2*pollMax { // another window has ended since, or the condition began for another reason
				time = at.Now
			}
			s.reconcile(s.load(dev), r, effects{s: s, at: at, dev: dev, time: time, now: at.Now, onlyIdle: true})
		}
	}
}

func (s *State) settles() bool {
	return len(s.index.settling) > 0 && !s.replaysWithoutSettling() && !s.inAgent()
}
