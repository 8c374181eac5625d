package state

import (
	"strings"
	"sync"

	"github.com/google/btree"
	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	footprint.Walk(lock, func() *btree.BTreeG[entry] { return s.records.index }, func(e entry) {
		thing, _, _ := strings.Cut(e.key, "/")
		h.Add(thing, indexBytes)
	})
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (*State) UnchargedBytes() int { return 0 }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return footprint.WithDevice }
