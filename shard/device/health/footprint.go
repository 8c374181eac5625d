package health

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// raisedBytes is the estimated memory of a raised health rule. Trends count as part of their devices.
const raisedBytes = 80

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	lock.Lock()
	defer lock.Unlock()
	for dev, list := range s.raised {
		h.AddMany(s.devices.Devices.Peek(dev).ID, len(list), len(list)*raisedBytes)
	}
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int { return len(s.raised) * raisedBytes }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "with the alert or the device" }
