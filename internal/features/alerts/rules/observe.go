package rules

import (
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// By definition, a message that brings a latest value evaluates all indexed rules for its device. To save time, it evaluates
// only those whose result can differ from last time. Other rules are evaluated if the message has one of their sensors.

// move is a series that has a new latest value in the current message.
type move struct {
	*watched
	low, high float64 // the old and the new number
}

// Observes implements readings.Observer.
func (s *State) Observes() bool {
	if s.index.replaysWithoutAlerting != s.replaysWithoutAlerting() {
		s.reindex()
	}
	return len(s.rules) > 0 || s.keepsPlans()
}

// Number implements readings.Observer.
func (s *State) Number(series *device.Series, x float64) {
	w := s.watchedNumber(series.Sensor)
	if w == nil {
		return
	}
	if !s.deps.Sensors.Allows(series, x) {
		s.holdValid(series, w)
		return
	}
	m := move{w, min(x, series.Value), max(x, series.Value)}
	s.moved = append(s.moved, m)
	s.dirty.add(w.always)
	switch {
	case !series.Known, !s.deps.Sensors.Allows(series, series.Value),
		s.deps.Texts.Of(series.Device) != nil && s.deps.Texts.Latest(series.Device, w.name) != nil:
		w.markAll(s.dirty)
	case x != series.Value:
		if s.dirty.add(w.computed); !w.inGap(m.low) || !w.inGap(m.high) {
			w.markBetween(s.dirty, m.low, m.high)
		}
	}
}

// Text implements readings.Observer.
func (s *State) Text(sensor string) {
	if w := s.index.watchedName(sensor); w != nil {
		s.moved = append(s.moved, move{w, math.NaN(), math.NaN()})
		w.markAll(s.dirty)
	}
}

// Reset implements readings.Observer.
func (s *State) Reset(dev uint32) {
	if dev < s.devices.Len() {
		s.devices.At(dev).cache.index = nil
	}
}

// Message implements readings.Observer.
func (s *State) Message(at device.At, dev uint32, e *block.Entry) {
	d := s.refresh(dev)
	x := effects{s: s, at: at, dev: dev, time: e.Time, now: e.Received, message: e}
	if s.ahead {
		x.time, x.skew = e.Received, e.Time-e.Received
	}
	x.late = x.now-x.time > s.staleAfter()
	if !s.ahead && !x.late && !e.Quiet && !e.Derived {
		s.clockIsRight(d)
	}
	if d.backlog != nil {
		d.backlog.behind = 0
		if len(s.moved) > 0 {
			d.backlog.pace = pace{}
		}
	}
	if len(d.overrides) > 0 {
		s.endOverrides(dev, d, e)
		s.EndSkipped(at, dev)
	}
	s.markDevice(d, &x)
	s.markExact(d)
	s.moved, s.ahead = s.moved[:0], false
	if s.dirty.empty() {
		return
	}
	s.load(dev)
	s.live.received = x.now
	s.index.screen.message++
	s.dismissGuarded(dev, d)
	for number := range s.dirty.drain {
		if r := s.index.rules[number]; s.actsExactly(r) || !s.dismisses(dev, d, number) {
			s.evaluate(d, r, &x)
		}
	}
	s.pruneExact(d)
}

// markDevice completes the set of rules that a message evaluates.
func (s *State) markDevice(d *perDevice, x *effects) {
	for _, m := range s.moved {
		if d.plan != nil { // the previous value may have been a planned one
			m.markAll(s.dirty)
		}
		for _, i := range m.bounds {
			if bound := d.cache.bounds[i]; m.low <= bound && bound <= m.high {
				s.dirty.set(s.index.bounds[i].rule.number)
			}
		}
	}
	if d.changed && !x.message.Quiet {
		s.dirty.add(s.index.unindexed)
		d.changed = false
	}
	if s.dirty.keep(d.cache.selected); !d.cache.settled {
		s.dirty.add(s.index.indexed)
		if d.isIdle() {
			s.dirty.keep(d.cache.selected)
		}
		d.cache.settled = !slices.ContainsFunc(d.overrides, func(o override) bool { return o.deleted && !o.hasEnded() }) // see row.deleted
	}
	if d.cache.seen != s.index.generation {
		s.markEdited(d)
	}
	for i := range d.tracks {
		t := &d.tracks[i]
		follows := !s.index.replaysWithoutAlerting && (t.phase == pending || t.stale || t.until != 0 || !t.rule.indexed)
		if !t.rule.Health && (follows || t.quiet != x.message.Quiet || t.rule.elapsed(&t.progress, x.time)) {
			s.dirty.set(t.rule.number)
		}
	}
}

// evaluate runs one rule for a message.
func (s *State) evaluate(d *perDevice, r *installed, x *effects) {
	selected := d.cache.selected.has(r.number)
	if r.Within > 0 {
		s.followTrend(d, r, selected)
	} else if r.usesChange && selected {
		s.live.followChanges(r.Rule)
	}
	if s.actsExactly(r) {
		s.evaluateExact(d, r, *x)
	}
	for _, tags := range s.eachSeries(d, r) {
		s.evaluateSeries(d, r, tags, x)
	}
}

// evaluateSeries runs a rule for one set of tags.
func (s *State) evaluateSeries(d *perDevice, r *installed, tags string, x *effects) {
	e := x.message
	i, found := s.findSeries(d, r, tags)
	if !found {
		fresh := progress{tags: tags}
		if !d.cache.selected.has(r.number) || !s.holds(x.dev, d, r, &fresh, x.now) {
			return
		}
		d.tracks = slices.Insert(d.tracks, i, track{progress: fresh, rule: r, quiet: e.Quiet})
	}
	switch t := &d.tracks[i]; {
	case e.Monitored && t.quiet:
		s.abandon(x.at, x.dev, t, x.time)
		d.cache.settled = false
	case s.delegated(x.dev, t):
		x.track, x.holds = t, s.holds(x.dev, d, r, &t.progress, x.now)
		x.confirm()
		d.cache.settled = false
	case e.Quiet && !t.quiet, t.phase >= firing && d.correcting(r.Rule, x.time),
		!found && (e.Monitored && s.leftToAgent(d, r, tags, e.Time) || s.deps.Anomalies.Muted(s.id(x.dev))):
		d.cache.settled = false // the next message must make up for this one
	case found && s.obsolete(x.dev, t):
		s.abandon(x.at, x.dev, t, x.time)
		d.cache.settled = false
	default:
		if t.quiet && !e.Quiet { // live data starts over, so that receivers hear of a condition that continues
			s.abandon(x.at, x.dev, t, x.time)
			t.quiet = false
		}
		x.track, x.holds = t, !found || s.holds(x.dev, d, r, &t.progress, x.now)
		s.step(*x)
	}
	if d.tracks[i].phase == idle {
		d.tracks = slices.Delete(d.tracks, i, i+1)
	}
}
