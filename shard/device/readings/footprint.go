package readings

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// keyBytes is the estimated memory of a remembered packet or deduplication key.
const keyBytes = 64

// Holdings implements footprint.Accountable. The deduplication windows count as part of their devices.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	return footprint.Shard(lock, s.UnchargedBytes)
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int { return s.resends.Len() * keyBytes }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "when newer packets replace them" }

// HasWindow reports whether ReleaseWindow would free memory.
func (s *State) HasWindow(dev uint32) bool { return s.windows.Peek(dev).messages > 0 }

// ReleaseWindow frees the deduplication window of a device. Repeats of its messages are then looked for in the store.
func (s *State) ReleaseWindow(dev uint32) {
	w := s.windows.At(dev)
	scan := &s.codec.scan
	for scan.begin(&w.packed, s.codec.shapes); scan.next(); {
		w.pass(&scan.message)
	}
	*w = window{passed: w.passed}
}
