package state

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	footprint.Walk(lock, func() *tree { return s.byDevice }, func(c *Command) { h.Add(c.Device, c.size()) })
	lock.Lock()
	defer lock.Unlock()
	h.Bytes = int64(s.bytes) // with the payloads, which devices share
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (*State) UnchargedBytes() int { return 0 }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "7 days after the command's end" }
