package keeping

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// formerBytes is the estimated memory of a device's former groups.
const formerBytes = 112

// Holdings implements footprint.Accountable.
func (g *Grace) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	lock.Lock()
	defer lock.Unlock()
	for id, list := range g.former {
		h.AddMany(id, len(list), len(list)*formerBytes)
	}
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (g *Grace) UnchargedBytes() int { return len(g.former) * formerBytes }

// Ending implements footprint.Accountable.
func (*Grace) Ending() string { return "after 7 days" }
