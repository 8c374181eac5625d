package telemetry

import (
	"math"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"
)

// Stream is Order for the successive publishes of one connection. A client repeats a publish only with the DUP flag or on a new
// connection, so a value that returns within one timestamp is a change. The zero value is ready, and safe for concurrent use.
type Stream struct {
	mu      sync.Mutex
	instant uint64 // the device and time of the latest message
	first   uint64 // a Bloom filter of the first message of that instant, which is nearly always the only one
	tie     *instant
}

// Keep adjusts the messages of the next publish, and reports whether it has moved one to a later microsecond.
func (s *Stream) Keep(msgs []Message) (moved bool) {
	if len(msgs) != 1 || msgs[0].NoTime || msgs[0].Backfill != Live {
		return false
	}
	m := &msgs[0]
	at := xxhash.Sum64String(m.Device) + uint64(m.Time)
	s.mu.Lock()
	defer s.mu.Unlock()
	if at != s.instant {
		s.instant = at
		s.first = 0
		s.tie = nil
		for i := range m.Readings {
			s.first |= bloomBit(&m.Readings[i])
		}
		return false
	}
	if s.tie == nil {
		s.tie = &instant{}
	}
	earlier := s.tie.values[max(0, len(s.tie.values)-orderValuesMax):]
	s.tie.values = earlier
	known, returns := false, false
	for i := range m.Readings {
		h := hashReading(&m.Readings[i])
		s.tie.values = append(s.tie.values, h)
		if latest, ok := latestValue(earlier, h.sensor); ok {
			known = true
			returns = returns || latest != h.value && (s.first&bloomBit(&m.Readings[i]) != 0 || slices.Contains(earlier, h))
		}
	}
	if returns {
		s.tie.shift++
	}
	if known {
		m.Time += s.tie.shift
	}
	return known && s.tie.shift > 0
}

// bloomBit is much cheaper than hashReading. A collision only moves a reading by a microsecond without need.
func bloomBit(r *Reading) uint64 {
	const golden = 0x9E3779B97F4A7C15
	x := math.Float64bits(r.Value.Float64())
	x ^= x>>32 + uint64(len(r.Sensor))<<8 + uint64(r.Sensor[len(r.Sensor)-1])
	return 1 << (x * golden >> 58)
}
