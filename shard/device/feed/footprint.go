package feed

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// consumerBytes is the estimated memory of a consumer's position.
const consumerBytes = 128

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.Holding{OwnerType: "consumer"}
	lock.Lock()
	defer lock.Unlock()
	for name := range s.Consumers {
		h.Add(name, consumerBytes)
	}
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int { return len(s.Consumers) * consumerBytes }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "with the consumer" }
