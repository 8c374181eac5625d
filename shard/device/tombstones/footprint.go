package tombstones

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// deletionBytes is the estimated memory of a deleted range.
const deletionBytes = 150

// Holdings implements footprint.Accountable.
func (s *Set) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	lock.Lock()
	defer lock.Unlock()
	for id, list := range s.byDevice {
		h.AddMany(id, len(list), len(list)*deletionBytes)
	}
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *Set) UnchargedBytes() int { return s.count * deletionBytes }

// Ending implements footprint.Accountable.
func (*Set) Ending() string { return "when the device is deleted with its data" }
