package anomalies

import (
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/device"
)

// AddAll is a faster Add for all readings of a message, skipping those whose series is device.None. Verdict has the results.
// It does nothing and returns false if a reading is late, of a derived series, or possibly the second one of its series.
func (s *State) AddAll(series []uint32, time int64, values []float64) bool {
	if !s.trends.on() || len(series) < 2 || !distinct(series) {
		return false
	}
	s.inputs = slices.Grow(s.inputs[:0], len(series))[:len(series)]
	count := 0
	for i, n := range series {
		if n == device.None {
			continue
		}
		latest := s.devices.Series.Peek(n)
		if time < latest.Time || latest.Derived() {
			return false
		}
		in := &s.inputs[count]
		in.Sensor = s.sensor(n)
		in.Newest = anomaly.Newest{Time: latest.Time, Value: latest.Value}
		in.Value = values[i]
		count++
	}
	s.detector.AddAll(&s.row, s.inputs[:count], time)
	for i := range count {
		in := &s.inputs[i]
		s.members = append(s.members, in.ID)
		if b, out := s.ranges.outside(s.devices.Series.Peek(in.ID).Sensor, in.Value); out {
			s.row.Exceed(i, b.min, b.max)
		}
	}
	return true
}

// Verdict returns the result of the i-th reading that AddAll has scored.
func (s *State) Verdict(i int) *anomaly.Verdict { return s.row.Verdict(i) }

// distinct reports whether all series certainly differ. Those of a device mostly have consecutive numbers, which differ in
// their lowest bits.
func distinct(series []uint32) bool {
	var seen [16]uint64
	for _, n := range series {
		if n == device.None {
			continue
		}
		word, bit := &seen[n/64%uint32(len(seen))], uint64(1)<<(n%64)
		if *word&bit != 0 {
			return false
		}
		*word |= bit
	}
	return true
}
