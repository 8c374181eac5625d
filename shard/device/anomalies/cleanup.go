package anomalies

import "slices"

// Settled reports whether no alert or backlog refers to the series of a device, so that some of them may be removed.
func (s *State) Settled(dev uint32) bool {
	return !s.replaysEarlierDetectors() && len(s.Open(dev)) == 0 && s.backlogs.of[s.devices.Devices.Peek(dev).ID] == nil
}

// closedBefore returns up to n alerts that the store has, and that were closed before a time. Findings stay, because their
// removal would make the shard refuse older ones.
func (s *State) closedBefore(before int64, n int) []*alert {
	kept := func(a *alert) bool { return a.Closed >= before || s.mutes(a) }
	list := s.alerts.oldestDoneExcept(numbered, n, kept)
	return append(list, s.alerts.oldestDoneExcept(ruled, n-len(list), kept)...)
}

// HasClosedBefore reports whether DropClosedBefore would drop an alert.
func (s *State) HasClosedBefore(before int64) bool { return len(s.closedBefore(before, 1)) > 0 }

// DropClosedBefore takes the stored alerts that were closed before a time out of the list, with their undelivered events.
func (s *State) DropClosedBefore(before int64) {
	list := s.closedBefore(before, alertsMax)
	dropped := map[string]bool{}
	for _, a := range list {
		dropped[a.ID] = true
	}
	s.alerts.remove(list...)
	s.outbox = slices.DeleteFunc(s.outbox, func(e Event) bool { return dropped[e.Anomaly.ID] })
}
