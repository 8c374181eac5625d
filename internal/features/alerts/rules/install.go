package rules

import (
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// install sets rules, and removes those that are nil.
func (s *State) install(at device.At, changes map[string]*Rule) {
	before := map[*installed]*Rule{} // of the rules that differ; nil for a new one
	renamed := s.rename(at, changes, before)
	for name, r := range changes {
		switch old := s.rules[name]; {
		case r == nil:
			delete(s.rules, name)
		case old == nil:
			s.rules[name] = &installed{Rule: r}
			before[s.rules[name]] = nil
		case r.onlyPredates(old.Rule):
			old.Rule = r
		case old.Text != r.Text:
			before[old], old.Rule = old.Rule, r
		}
	}
	previous := s.index
	s.reindex()
	expired := s.index.succeed(previous)
	for dev := range s.devices.Len() {
		d := s.devices.At(dev)
		if d.cache.index == expired || len(s.rules) == 0 {
			d.cache = cache{}
		}
		if d.isIdle() && len(s.rules) > 0 {
			continue
		}
		d.followRenames(renamed)
		if len(d.tracks)+len(d.exact) > 0 {
			s.update(dev, func(t *track) { s.editTrack(at, dev, t, before[t.rule]) })
		}
		s.dropUnused(d, before)
	}
	for _, dev := range slices.Collect(maps.Keys(s.queue)) {
		s.setQueue(dev, slices.DeleteFunc(s.queue[dev], func(q queued) bool { return s.rules[q.rule.Name] != q.rule }))
	}
	s.nextPoll = 0
	unchanged := func(r *installed) bool {
		_, differs := before[r]
		return !differs
	}
	for _, r := range s.index.polled {
		if r.Health && !unchanged(r) {
			s.inherit(at, r)
		}
	}
	if fresh := slices.DeleteFunc(slices.Clone(s.index.swept), unchanged); len(fresh) > 0 {
		s.beginIntroduction(at, fresh)
	}
}

// isIdle reports whether a device has no state that a change of the rules could affect.
func (d *perDevice) isIdle() bool {
	return len(d.tracks)+len(d.exact)+len(d.trends)+len(d.histories)+len(d.overrides)+len(d.changes) == 0
}

// endReason returns the reason for closing the alert of a track now, or "" unless that is a change of the settings.
func (s *State) endReason(dev uint32, t *track) telemetry.EndReason {
	switch {
	case s.inAgent() || s.replaysWithoutEndReasons():
		return ""
	case s.rules[t.rule.Name] != t.rule:
		return telemetry.EndRuleDeleted
	case !s.selects(t.rule.Rule, dev):
		return telemetry.EndUnselected
	case s.introducing || !t.rule.describes(t.cause.Sensor):
		return telemetry.EndRuleChanged
	}
	return ""
}

// editTrack adapts a track to a change of the rules. old is nil unless its own rule was edited.
func (s *State) editTrack(at device.At, dev uint32, t *track, old *Rule) {
	r := t.rule
	redefined := old != nil && (old.Condition != r.Condition || old.Clear != r.Clear || old.Within != r.Within ||
		old.Schedule != r.Schedule || old.TimeZone != r.TimeZone || r.schedule != nil && old.For != r.For)
	switch {
	case s.obsolete(dev, t), redefined && t.phase == pending, old != nil && s.splits(old) && !r.perSeries() && t.tags != "":
		s.abandon(at, dev, t, at.Now)
	case redefined:
		t.phase = firing
		r.fitWindow(&t.progress, at.Now)
	}
}

// dropUnused removes the state of a device that the rules no longer need.
func (s *State) dropUnused(d *perDevice, before map[*installed]*Rule) {
	d.trends = slices.DeleteFunc(d.trends, func(t ruleTrend) bool {
		r, old := t.rule, before[t.rule]
		return s.rules[r.Name] != r ||
			old != nil && (old.Within != r.Within || old.TrendSensor() != r.TrendSensor() || old.direction() != r.direction())
	})
	d.histories = slices.DeleteFunc(d.histories, func(h history) bool { return s.rules[h.ruleName()] == nil })
	d.overrides = slices.DeleteFunc(d.overrides, func(o override) bool { return s.index.watchedName(o.name) == nil })
	d.changes = slices.DeleteFunc(d.changes, func(w changeWindow) bool {
		series := s.index.watchedName(w.series)
		needs := func(in input) bool {
			return in.Kind == filter.InputChange && w.serves(&in) && in.reads(series.seriesName)
		}
		return series == nil || !slices.ContainsFunc(s.index.rules, func(r *installed) bool { return r.usesChange && slices.ContainsFunc(r.inputs, needs) })
	})
	if len(s.rules) == 0 {
		s.dropBacklog(d)
		d.changed = false
		d.lead, d.planned = pace{}, false
	}
}
