package state

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// withheldBytes is the estimated memory of a message, topic or action on hold.
const withheldBytes = 256

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	return footprint.Shard(lock, s.UnchargedBytes)
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int {
	return (len(s.messages) + s.retained.Len() + s.actions.Len()) * withheldBytes
}

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "with sluice cluster resume" }
