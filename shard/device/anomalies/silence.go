package anomalies

// A device is silent when it has sent nothing for SilentAfter. Queries, the diagnosis and the console all use that. The detector
// alerts only for a silent device, and waits longer if its own measurement is longer or incomplete.

const (
	silentYoung   = 3600 * 1_000_000      // microseconds, at least, while the reporting rate is not believed
	silentUnknown = 25 * 3600 * 1_000_000 // without any gap: the device may report daily
)

func (s *State) declaredSilence(dev uint32) int64 {
	if s.declares() {
		return s.Declarations.ShortestHold(dev)
	}
	return 0
}

// SilentAfter returns the time without a message, in microseconds, after which a device is silent.
func (s *State) SilentAfter(dev uint32) int64 {
	if declared := s.declaredSilence(dev); declared > 0 {
		return declared
	}
	switch w := s.watches.Peek(dev); {
	case w.heard() >= silentHeard:
		return max(silentFactor*w.gap(), silentLeast)
	case w.gap() > 0:
		return max(silentFactor*w.gap(), silentYoung)
	}
	return silentUnknown
}

// Silent reports whether a device that has sent telemetry is silent at a time of receipt. It is while it has an alert for missing data.
func (s *State) Silent(dev uint32, now int64) bool {
	if s.watches.Peek(dev).silent != 0 || now-s.devices.Devices.Peek(dev).LastSeen > s.SilentAfter(dev) {
		return true
	}
	if d := s.Edge.devices[dev]; d != nil {
		for i := range d.open {
			if isMissing(&d.open[i].Anomaly) {
				return true
			}
		}
	}
	return false
}

// excused reports whether a declared interval explains a gap that is unusual for the device.
func (s *State) excused(dev uint32, now int64) bool {
	return !replaysWithoutDeclaredSilence(s.level) && now-s.devices.Devices.Peek(dev).LastSeen <= s.declaredSilence(dev)
}
