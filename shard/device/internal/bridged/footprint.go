package bridged

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	footprint.Count(lock, s.byDevice.Len, func(dev uint32) {
		if n := len(*s.byDevice.Peek(dev)); n > 0 {
			h.AddMany(s.devices.Devices.Peek(dev).ID, n, n*topicBytes)
		}
	})
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (*State) UnchargedBytes() int { return 0 }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return footprint.WithDevice }
