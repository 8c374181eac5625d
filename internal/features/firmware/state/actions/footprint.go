package actions

import (
	"sync"

	"github.com/google/btree"
	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// controllerBytes is the estimated memory of a client.
const controllerBytes = 112

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	footprint.Walk(lock, func() *btree.BTreeG[Controller] { return s.all }, func(c Controller) { h.Add(c.Device, controllerBytes) })
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int { return s.all.Len() * controllerBytes }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return footprint.WithDevice }
