package readings

import "slices"

const (
	hourMicros = 3600 * 1_000_000
	// rateAfter is how long a device has to be known for a rate: the window keeps times of receipt to about a second.
	rateAfter = 10 * 1_000_000
	clockSet  = 978_307_200 * 1_000_000 // 2001: a clock that has not been set counts from 1970, 1980 or 2000
)

// Rate is how many messages with readings an hour have come from a device lately: over its window of repeats, which has the last 64
// or those of two minutes, and up to now once the next one is overdue. So it costs no memory, and falls while a device is silent.
func (s *State) Rate(dev uint32, now int64) (perHour float64, ok bool) {
	w := s.windows.Peek(dev)
	if w.messages < 2 {
		return 0, false
	}
	at := &s.codec.scan
	at.begin(&w.packed, s.codec.shapes)
	at.next()
	seen, gaps := s.devices.Devices.Peek(dev), int64(w.messages-1)
	oldest := at.received
	if s.codec.coarse {
		oldest = max(oldest-1<<(coarseShift-1), seen.FirstSeen) // it was rounded up, by half a step on average
	}
	if now-seen.FirstSeen < rateAfter {
		return 0, false
	}
	if seen.LastSeen-oldest < rateAfter && at.time > clockSet { // all in one batch, which stands for the time in which it was measured
		oldest = min(oldest, at.time)
	}
	span := seen.LastSeen - oldest
	span = max(span, now-oldest-span/gaps, 1<<coarseShift)
	return float64(gaps) * hourMicros / float64(span), true
}

// HasSent reports whether a device has sent a reading.
func (s *State) HasSent(dev uint32) bool { return s.windows.Peek(dev).messages > 0 }

// RecentTimes returns the distinct times of a device's latest messages, ascending.
func (s *State) RecentTimes(dev uint32) (times []int64) {
	var at scan
	for at.begin(&s.windows.Peek(dev).packed, s.codec.shapes); at.next(); {
		times = append(times, at.time)
	}
	times = slices.Clone(times[max(0, len(times)-windowMessagesMin):])
	slices.Sort(times)
	return slices.Compact(times)
}
