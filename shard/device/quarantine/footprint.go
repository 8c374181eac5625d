package quarantine

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// Holdings implements footprint.Accountable.
func (q *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	lock.Lock()
	defer lock.Unlock()
	byDevice := map[string][]int{}
	for i := range q.items {
		byDevice[q.items[i].Device] = append(byDevice[q.items[i].Device], q.items[i].size())
	}
	for id, sizes := range byDevice {
		for _, bytes := range sizes {
			h.Add(id, bytes)
		}
	}
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (*State) UnchargedBytes() int { return 0 }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "after 7 days" }
