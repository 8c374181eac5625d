package rules

import (
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// An edge agent evaluates the rules of its devices, and the cluster runs the actions. The agent's alert becomes a firing track in
// the shard, which continues natively if the device leaves the agent.

// delegated reports whether an agent decides when a track ends.
func (s *State) delegated(dev uint32, t *track) bool {
	return t.phase == firing && s.deps.Anomalies.Edge.Owns(dev, t.alert.ID)
}

// Adopt implements anomalies.EdgeRules.
func (s *State) Adopt(at device.At, dev uint32, a *telemetry.Anomaly) bool {
	t := s.adopt(at, dev, a)
	if t != nil {
		s.enqueue(at, dev, queued{t.rule, false}, t.stale)
	}
	return t != nil
}

// Resume is Adopt for an alert whose action has already run.
func (s *State) Resume(at device.At, dev uint32, a *telemetry.Anomaly) bool {
	return s.adopt(at, dev, a) != nil
}

// adopt returns the track that now fires for an anomaly, or nil.
func (s *State) adopt(at device.At, dev uint32, a *telemetry.Anomaly) *track {
	r, d := s.rules[anomalies.RuleOf(a)], s.of(dev)
	if r == nil {
		return nil
	}
	i, found := slices.BinarySearchFunc(d.tracks, r.Name, func(t track, name string) int { return strings.Compare(t.rule.Name, name) })
	switch {
	case !found:
		d.tracks = slices.Insert(d.tracks, i, track{})
	case d.tracks[i].phase >= firing && !d.tracks[i].quiet: // a later incident, after the device has left the agent
		return nil
	}
	t := &d.tracks[i]
	s.abandon(at, t, a.Opened)
	*t = track{
		rule: r, progress: progress{firing, a.Opened, Cause{Sensor: a.Sensor, Value: a.Value, Threshold: a.Expected}}, received: at.Now,
		alert: anomalies.RuleAlert{Opened: a.Opened, ID: a.ID}, stale: at.Now-a.Opened > staleAfter.Microseconds(),
	}
	d.settled = settled{}
	return t
}

// Release implements anomalies.EdgeRules.
func (s *State) Release(at device.At, dev uint32, a *telemetry.Anomaly, cleared bool) {
	s.of(dev)
	s.update(dev, func(t *track) {
		if t.phase < firing || t.alert.ID != a.ID {
			return
		}
		if t.phase = idle; cleared {
			s.enqueue(at, dev, queued{t.rule, true}, t.stale && at.Now-a.Closed > staleAfter.Microseconds())
		}
	})
}

// Attributes returns the keys of the attributes that select the rule's devices.
func (r *Rule) Attributes() []string {
	if r.devices == nil {
		return nil
	}
	return r.devices.Attributes()
}

// Uses reports whether a rule selects devices by an attribute.
func (s *State) Uses(attribute string) bool { return slices.Contains(s.index.attributes, attribute) }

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
func (s *State) NextDue(since int64) int64 {
	next := int64(math.MaxInt64)
	for dev := range s.devices.Len() {
		tracks := s.devices.Peek(dev).tracks
		for i := range tracks {
			next = min(next, s.deadline(dev, &tracks[i], since))
		}
	}
	return next
}

// Shift moves the timers of a device along with a jump of the receiving clock, and of the device's time.
func (s *State) Shift(dev uint32, received, measured int64) {
	s.of(dev)
	s.update(dev, func(t *track) { t.received, t.since = t.received+received, t.since+measured })
}
