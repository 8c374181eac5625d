package lifecycle

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// recordBytes is the estimated memory of a suspended or retired device.
const recordBytes = 128

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	footprint.Count(lock, func() uint32 { return uint32(len(s.places)) }, func(i uint32) {
		r := s.records.Peek(i)
		h.Add(r.Device, recordBytes+len(r.Reason))
	})
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int { return len(s.places) * recordBytes }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "when the device is resumed or deleted" }
