package chain

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// storedBytes is the memory of the records, most of which are compressed.
func (s *State) storedBytes() (bytes int) {
	for i := range s.logs {
		for _, b := range s.logs[i].blocks {
			bytes += len(b.bodies)
		}
	}
	return bytes
}

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	return footprint.Shard(lock, s.UnchargedBytes)
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int { return s.storedBytes() }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "by the age and size limits of the audit log" }
