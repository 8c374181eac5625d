package rules

import (
	"sync"
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// Estimated memory.
const (
	trackBytes          = 96 // of what one rule keeps for one device
	backlogReadingBytes = 32
	coverageBytes       = 64
)

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	footprint.Count(lock, s.devices.Len, func(dev uint32) {
		d := s.devices.Peek(dev)
		if n := len(d.tracks) + len(d.exact) + len(d.trends) + len(d.histories) + len(d.overrides); n > 0 {
			h.AddMany(s.deps.Devices.Devices.Peek(dev).ID, n, n*trackBytes)
		}
	})
	lock.Lock()
	defer lock.Unlock()
	h.Bytes += int64(s.UnchargedBytes())
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int {
	return int(s.devices.Len())*int(unsafe.Sizeof(perDevice{})) + s.backlogSize*backlogReadingBytes
}

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "with the rule or the device" }

// Holdings implements footprint.Accountable.
func (n *NoData) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	footprint.Count(lock, n.devices.Len, func(dev uint32) {
		if count := len(*n.devices.Peek(dev)); count > 0 {
			h.AddMany(n.s.deps.Devices.Devices.Peek(dev).ID, count, count*coverageBytes)
		}
	})
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (n *NoData) UnchargedBytes() int { return int(n.devices.Len()) * coverageBytes }

// Ending implements footprint.Accountable.
func (*NoData) Ending() string { return "with the rule or the device" }
