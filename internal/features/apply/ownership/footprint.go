package ownership

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// claimBytes is the estimated memory of a claim.
const claimBytes = 96

// Holdings implements footprint.Accountable.
func (s *Claims) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.Holding{OwnerType: "group"}
	lock.Lock()
	defer lock.Unlock()
	byGroup := map[string]int{}
	for holder, n := range s.counts {
		byGroup[holder.Group] += n
	}
	for group, n := range byGroup {
		h.AddMany(group, n, n*claimBytes)
	}
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *Claims) UnchargedBytes() int { return s.tree.Len() * claimBytes }

// Ending implements footprint.Accountable.
func (*Claims) Ending() string { return "with the membership or the device" }
