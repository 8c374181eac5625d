package departed

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	lock.Lock()
	defer lock.Unlock()
	for id, d := range s.byID {
		h.Add(id, d.bytes())
	}
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int { return s.bytes }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "when newer ones replace them, or by the cleanup setting" }
