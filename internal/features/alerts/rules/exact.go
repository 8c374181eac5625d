package rules

import (
	"errors"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// A rule of version 0 raises alerts on everything that other rules read, but acts only on its exact inputs: the series with
// exactly the names in its condition, without overrides. Where a device has other inputs too, a second, exact track runs the
// actions in place of the track that has the alert. It is kept until both are idle.

var errWithheld = errors.New("withheld, because a rule saved with `sluice anomalies rule` does not act on tagged series, " +
	"wrong clocks or readings beyond a limit: save it with `sluice rule set` to include them")

// actsExactly reports whether the actions of a rule follow only its exact inputs.
func (s *State) actsExactly(r *installed) bool {
	return r.Version == 0 && (r.OnOpen != nil || r.OnClear != nil) && !s.inAgent() && !s.replaysWithoutExactActions()
}

// exactTrack returns nil if the device has none for the rule.
func (d *perDevice) exactTrack(r *installed) *track {
	for i := range d.exact {
		if d.exact[i].rule == r {
			return &d.exact[i]
		}
	}
	return nil
}

func (d *perDevice) addExact(t track) {
	t.exact = true
	d.exact = append(d.exact, t)
	slices.SortFunc(d.exact, func(a, b track) int { return strings.Compare(a.rule.Name, b.rule.Name) })
}

// pruneExact removes the exact tracks that are no longer needed.
func (s *State) pruneExact(d *perDevice) {
	d.exact = slices.DeleteFunc(d.exact, func(t track) bool {
		i, found := d.findTrack(t.rule)
		if s.actsExactly(t.rule) {
			return t.phase == idle && !found
		}
		if found { // the rule was edited: a withheld action follows when a reading confirms the alert
			d.tracks[i].stale = t.phase < firing || t.stale
		}
		return true
	})
	if len(d.exact) == 0 {
		d.exact = nil
	}
}

// hasExactCause reports whether an exact input began the track.
func (t *track) hasExactCause() bool {
	return t.skew == 0 && slices.Contains(t.rule.condition.Sensors, t.cause.Sensor)
}

// hasOtherInputs reports whether a rule reads more than its exact inputs.
func (e *evaluator) hasOtherInputs(r *Rule) bool {
	return slices.ContainsFunc(e.rows, func(x row) bool {
		return (x.regular != nil || x.tags != "" && !slices.Contains(r.sensors, x.name)) && r.reads(x.seriesName)
	})
}

// chooseExact is choose for the exact inputs.
func (e *evaluator) chooseExact(r *Rule, p *progress, trend line) bool {
	e.tags, e.active = "", ""
	e.line = trend
	for i := range r.inputs {
		source := e.exact(r.inputs[i].series.base, r.inputs[i].series.tags)
		if source != nil && source.regular != nil {
			source = source.regular
			e.line = line{} // the trend follows the override
		}
		e.sources[i] = source
		e.values[i] = filter.Latest{}
		if source != nil && (!source.deleted || p.phase >= firing) {
			e.values[i] = source.value
		}
	}
	return r.holds(&e.inputs)
}

// split gives the loaded device an exact track if it needs one, which continues the track that has the alert.
func (s *State) split(dev uint32, d *perDevice, r *installed) {
	if !s.actsExactly(r) || d.exactTrack(r) != nil || !s.live.hasOtherInputs(r.Rule) {
		return
	}
	exact := track{rule: r}
	if i, found := d.findTrack(r); found && !d.tracks[i].quiet {
		switch t := &d.tracks[i]; {
		case s.delegated(dev, t):
			return
		case t.hasExactCause():
			exact = *t
			exact.alert.ID = ""
			t.stale = false
		case t.phase >= firing: // it acted before the upgrade, so its clearing action must follow
			return
		}
	}
	d.addExact(exact)
}

// markExact marks the rules whose exact track may begin or advance without a crossed threshold.
func (s *State) markExact(d *perDevice) {
	for i := range d.exact {
		s.dirty.set(d.exact[i].rule.number)
	}
	for i := range d.tracks {
		if r := d.tracks[i].rule; s.actsExactly(r) {
			s.dirty.set(r.number)
		}
	}
	for i := 0; len(d.overrides) > 0 && i < len(s.index.rules); i++ {
		if s.actsExactly(s.index.rules[i]) {
			s.dirty.set(i)
		}
	}
}

// evaluateExact runs the exact track of a rule for a message. It precedes the other track, which reports what is withheld.
func (s *State) evaluateExact(d *perDevice, r *installed, x effects) {
	s.split(x.dev, d, r)
	t := d.exactTrack(r)
	if t == nil {
		return
	}
	_, alerting := d.findTrack(r)
	switch e := x.message; {
	case !d.cache.selected.has(r.number), s.deps.Anomalies.Muted(s.id(x.dev)):
		t.phase = idle
	case e.Quiet, x.skew != 0, t.phase >= firing && d.correcting(r.Rule, x.time):
	case e.Monitored && t.phase == idle && (!alerting || e.Time <= d.findHistory(r).agentUntil): // the agent reports it
	default:
		x.track = t
		x.holds = s.holds(x.dev, d, r, &t.progress, x.now)
		s.step(x)
	}
}

// adoptExact decides which track acts on the alert of an agent.
func (s *State) adoptExact(d *perDevice, t *track) {
	switch exact := d.exactTrack(t.rule); {
	case exact == nil && s.actsExactly(t.rule) && !t.hasExactCause():
		d.addExact(track{rule: t.rule})
	case exact != nil && exact.phase < firing && t.hasExactCause():
		d.exact = slices.DeleteFunc(d.exact, func(x track) bool { return x.rule == t.rule })
	}
}

// leavesToExact reports whether an exact track acts in place of t. It records the action as withheld unless both agree.
func (s *State) leavesToExact(at device.At, dev uint32, t *track, onClear bool) bool {
	exact := s.devices.At(dev).exactTrack(t.rule)
	if t.exact || exact == nil {
		return false
	}
	t.stale = false
	if q := (queued{rule: t.rule, onClear: onClear}); q.action() != nil && (exact.phase >= firing) == onClear {
		s.failed(at, dev, q, errWithheld)
	}
	return true
}
