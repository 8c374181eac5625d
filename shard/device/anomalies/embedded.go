package anomalies

import (
	"math"
)

// These methods are for the edge agent, which has no store, no alert groups and no regular tick.

// NextDue returns the earliest time at which Due is true, or math.MaxInt64.
func (s *State) NextDue(since int64) int64 {
	next := int64(math.MaxInt64)
	for dev := range s.devices.Devices.Len() {
		d, w := s.devices.Devices.Peek(dev), s.watches.Peek(dev)
		if at := w.silentAt(d.LastSeen, since); at != 0 && max(at, w.until) < next && !s.Muted(d.ID) {
			next = max(at, w.until)
		}
	}
	for _, b := range s.backlogs.of {
		next = min(next, s.backlogDeadline(b))
	}
	return next
}

// Compact forgets all events, and the closed anomalies that are not to be kept.
func (s *State) Compact(keep func(id string) bool) {
	s.outbox = nil
	old, numbers := s.alerts, map[uint64]uint64{}
	s.alerts = newAlerts()
	s.alerts.horizon, s.alerts.horizons = old.horizon, old.horizons
	for a := range old.all {
		if a.Closed == 0 || keep(a.ID) {
			numbers[a.number] = s.add(*a).number
		}
	}
	for dev := range s.watches.Len() {
		w := s.watches.At(dev)
		w.alert, w.silent = numbers[w.alert], numbers[w.silent]
	}
	for dev, seq := range s.trends.earlier {
		s.trends.earlier[dev] = numbers[seq]
	}
	for id, b := range s.backlogs.of {
		s.backlogs.change(id).open = [2]uint64{numbers[b.open[0]], numbers[b.open[1]]}
	}
}
