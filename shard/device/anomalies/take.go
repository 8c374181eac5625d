package anomalies

import (
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
)

// Take implements device.Taker. Both states are packed. The parts of alert groups stay in their shard and end there, and so do
// events that wait for their delivery.
func (s *State) Take(from device.Component, m *device.Move) {
	other := from.(*State)
	if s.replaysEarlierDetectors() != other.replaysEarlierDetectors() { // one shard has not applied the feature level yet
		s.Convert()
		other.Convert()
	}
	if m.Own {
		s.keep(other, m)
	} else {
		s.takeAlerts(other, m)
	}
	s.takeNamed(&other.alerts, m)
	for _, h := range other.held {
		if h.alert = m.Anomaly(h.alert); s.alerts.at(h.alert) != nil {
			s.held = append(s.held, h)
		}
	}
	for _, g := range other.groups {
		if seq := m.Anomaly(g.alert); s.alerts.at(seq) != nil || m.Own && other.alerts.at(seq) == nil {
			g.alert, g.parts = seq, slices.Clone(g.parts)
			s.groups = append(s.groups, g)
		}
	}
	for _, dev := range m.Devices {
		w := *other.watches.Peek(dev.From)
		w.alert, w.silent = m.Anomaly(w.alert), m.Anomaly(w.silent)
		*s.watches.At(dev.To) = w
		take(s.joints.Column, other.joints.Column, dev.To, dev.From)
		take(s.incidents.Column, other.incidents.Column, dev.To, dev.From)
	}
	for _, n := range m.Series {
		take(s.series.packed, other.series.packed, n.To, n.From)
		take(s.series.current, other.series.current, n.To, n.From)
	}
	s.takeTrends(other, m)
	s.takeGrading(&other.grading, m)
	if other.listening.checked > s.listening.checked {
		s.listening = other.listening
	}
}

// take copies a value if the columns exist at the feature level.
func take[T any](to, from *device.Column[T], toIndex, fromIndex uint32) {
	if to != nil {
		*to.At(toIndex) = *from.Peek(fromIndex)
	}
}

// keyed reports whether the anomaly with a sequence number goes where its Device does: that of a device, or of an alert group.
func (s *State) keyed(seq uint64) bool {
	a := s.alerts.at(seq)
	return a != nil && (!strings.Contains(a.ID, "-w") || slices.ContainsFunc(s.groups, func(g group) bool { return g.alert == seq }))
}

// keep takes what stays in the shard. Anomalies keep their numbers, by which other shards know parts.
func (s *State) keep(old *State, m *device.Move) {
	s.detector, s.target, s.ranges = old.detector, old.target, old.ranges
	s.endAfter = old.endAfter
	s.sensorSettings = old.sensorSettings
	s.outbox, s.parts, s.events = old.outbox, old.parts, old.events // a view has encoded them at once
	s.alerts = newAlerts()
	s.alerts.base, s.alerts.next = old.alerts.next, old.alerts.next
	for a := range old.alerts.in(numbered) {
		if !old.keyed(a.number) || m.Has(a.Device) {
			s.alerts.insert(*a)
			s.alerts.base = min(s.alerts.base, a.number)
		}
	}
}

// takeAlerts appends those of another shard. One that is over and stored pushes no other out of the list.
func (s *State) takeAlerts(other *State, m *device.Move) {
	m.Anomalies = map[uint64]uint64{}
	for a := range other.alerts.in(numbered) {
		full := s.replaysWithoutTypes() && s.alerts.next-s.alerts.base >= alertsMax
		if other.keyed(a.number) && m.Has(a.Device) && !(full && a.done() && a.waits == 0) {
			m.Anomalies[a.number] = s.takeAlert(*a, m).number
		}
	}
}

func (s *State) takeAlert(a alert, m *device.Move) *alert {
	a.changed = m.Changed(a.changed)
	return s.add(a)
}

func (s *State) takeNamed(from *alerts, m *device.Move) {
	s.alerts.horizon = max(s.alerts.horizon, from.horizon)
	for id, horizon := range from.horizons {
		if m.Has(id) {
			s.alerts.horizons[id] = horizon
		}
	}
	for a := range from.all {
		if a.section != numbered && m.Has(a.Device) {
			s.takeAlert(*a, m)
		}
	}
	if s.replaysWithoutTypes() {
		s.alerts.trimFindings(FindingsMax)
	}
	s.prune()
}

// Packed reports whether the detectors are, as Take needs them.
func (s *State) Packed() bool { return s.series.unrounded == nil }
