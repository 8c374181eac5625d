package rules

import (
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// An edge agent evaluates the rules of its devices, and the cluster runs the actions. The agent's alert becomes a firing track in
// the shard, which continues natively if the device leaves the agent.

// delegated reports whether an agent decides when a track ends.
func (s *State) delegated(dev uint32, t *track) bool {
	return t.phase == firing && !t.exact && s.deps.Anomalies.Edge.Owns(dev, t.alert.ID)
}

// leftToAgent reports whether the cluster ignores a condition that holds in a monitored message. It cannot tell the release
// of the agent, so it evaluates the forms that older agents lack, except in periods for which the agent has reported.
func (s *State) leftToAgent(d *perDevice, r *installed, tags string, time int64) bool {
	return r.portable && s.live.tags == "" || time <= d.findSeriesHistory(r, tags).agentUntil
}

// Adopt implements anomalies.EdgeRules.
func (s *State) Adopt(at device.At, dev uint32, a *telemetry.Anomaly) bool {
	t := s.adopt(at, dev, a)
	if t != nil {
		s.actOnOpen(at, dev, t, a.Opened)
	}
	return t != nil
}

// Resume is Adopt for an alert whose action has already run.
func (s *State) Resume(at device.At, dev uint32, a *telemetry.Anomaly) bool {
	t := s.adopt(at, dev, a)
	if t != nil && !s.replaysWithoutAlerting() {
		t.stale = false
	}
	return t != nil
}

// adopt returns the track that now fires for an anomaly, or nil.
func (s *State) adopt(at device.At, dev uint32, a *telemetry.Anomaly) *track {
	r := s.reportedRule(anomalies.RuleOf(a))
	d := s.of(dev)
	if r == nil {
		return nil
	}
	tags := s.SeriesOf(a)
	i, found := s.findSeries(d, r, tags)
	switch {
	case !found:
		d.tracks = slices.Insert(d.tracks, i, track{})
	case d.tracks[i].phase >= firing && !d.tracks[i].quiet: // a later incident, after the device has left the agent
		return nil
	}
	t := &d.tracks[i]
	s.abandon(at, dev, t, a.Opened)
	due := a.Opened
	if !s.replaysWithoutAlerting() { // an alert that maintenance has deferred is no backlog
		due = max(due, s.deps.Anomalies.MaintenanceUntil(dev))
	}
	*t = track{
		rule: r, progress: progress{phase: firing, since: a.Opened, cause: Cause{Sensor: a.Sensor, Value: a.Value, Threshold: a.Expected}}, received: at.Now,
		alert: anomalies.RuleAlert{Opened: a.Opened, ID: a.ID}, stale: at.Now-due > s.staleAfter(),
	}
	t.tags = tags
	r.fitWindow(&t.progress, a.Opened)
	s.adoptExact(d, t)
	d.cache.settled = false
	return t
}

// Release implements anomalies.EdgeRules.
func (s *State) Release(at device.At, dev uint32, a *telemetry.Anomaly, cleared bool) {
	s.of(dev)
	s.update(dev, func(t *track) {
		if t.phase < firing || t.alert.ID != a.ID {
			return
		}
		if !s.replaysWithoutAlerting() {
			s.devices.At(dev).remember(t.rule, s.tagsOf(t), a.Opened, a.Closed)
			s.devices.At(dev).seriesHistory(t.rule, s.tagsOf(t)).agentUntil = a.Closed
		}
		if t.phase = idle; cleared {
			s.actOnClear(at, dev, t, heldClear{a.Closed, at.Now}, at.Now-a.Closed > s.staleAfter())
		}
	})
}

// Attributes returns the keys of the attributes that the rule uses.
func (r *Rule) Attributes() (keys []string) {
	if r.devices != nil {
		keys = r.devices.Attributes()
	}
	for _, in := range r.inputs {
		switch in.Kind {
		case filter.InputAttribute:
			keys = append(keys, in.Key)
		case filter.InputFilter:
			keys = append(keys, in.Filter.Attributes()...)
		}
	}
	return keys
}

// ShadowKeys returns the keys of the shadow values that the rule uses.
func (r *Rule) ShadowKeys() (keys []string) {
	for _, in := range r.inputs {
		if in.Kind == filter.InputShadow {
			keys = append(keys, in.Key)
		}
	}
	return keys
}

// Replace installs exactly the given rules, for the agent. It takes ownership of the map.
func (s *State) Replace(at device.At, rules map[string]*Rule) {
	for name := range s.rules {
		if _, kept := rules[name]; !kept {
			rules[name] = nil
		}
	}
	s.install(at, rules)
}

// NextDue returns the earliest time at which a timer expires, or math.MaxInt64.
func (s *State) NextDue(now, since int64) int64 {
	next := int64(math.MaxInt64)
	for dev := range s.devices.Len() {
		if s.devices.Peek(dev).changed {
			return now
		}
		next = min(next, s.devices.Peek(dev).plan.due())
		tracks := s.devices.Peek(dev).tracks
		for i := range tracks {
			next = min(next, s.deadline(dev, &tracks[i], since))
		}
	}
	return next
}

// Shift moves the timers of a device along with a jump of the receiving clock, and of the device's time.
func (s *State) Shift(dev uint32, received, measured int64) {
	windows := s.of(dev).changes
	for i := range windows {
		windows[i].received += received
	}
	s.update(dev, func(t *track) {
		t.checked += received
		if t.received += received; t.until == 0 || t.phase == clearing {
			t.since += measured
		} else if t.phase == pending && max(measured, -measured) > s.staleAfter() { // its window was found by another clock
			t.phase = idle
			s.Changed(dev)
		}
	})
}
