package machine

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// The components of this package implement footprint.Accountable here, except for the devices in usage.go.

// Estimated memory.
const (
	objectBytes   = 384 // of an object in the catalog of the tier
	timelineBytes = 64
)

// Holdings implements footprint.Accountable.
func (t *tierState) Holdings(lock sync.Locker) []footprint.Holding {
	return footprint.Shard(lock, t.UnchargedBytes)
}

// UnchargedBytes implements footprint.Accountable.
func (t *tierState) UnchargedBytes() int { return len(t.catalog.Objects) * objectBytes }

// Ending implements footprint.Accountable.
func (*tierState) Ending() string { return "with the objects, by the retention" }

func (h *handover) inboxBytes() (bytes int) {
	for _, p := range h.inbox {
		bytes += len(p.data)
	}
	return bytes
}

// Holdings implements footprint.Accountable.
func (h *handover) Holdings(lock sync.Locker) []footprint.Holding {
	return footprint.Shard(lock, h.UnchargedBytes)
}

// UnchargedBytes implements footprint.Accountable.
func (h *handover) UnchargedBytes() int { return h.inboxBytes() }

// Ending implements footprint.Accountable.
func (*handover) Ending() string { return "with the resize" }

// Holdings implements footprint.Accountable.
func (t *timelines) Holdings(lock sync.Locker) []footprint.Holding {
	return footprint.Shard(lock, t.UnchargedBytes)
}

// UnchargedBytes implements footprint.Accountable.
func (t *timelines) UnchargedBytes() int { return len(t.history) * timelineBytes }

// Ending implements footprint.Accountable.
func (*timelines) Ending() string { return "when newer ones replace them" }

// Holdings implements footprint.Accountable.
func (budget) Holdings(sync.Locker) []footprint.Holding {
	return nil // of a fixed size
}

// UnchargedBytes implements footprint.Accountable.
func (budget) UnchargedBytes() int { return 0 }

// Ending implements footprint.Accountable.
func (budget) Ending() string { return "with the shard" }

// Holdings implements footprint.Accountable.
func (meanings) Holdings(sync.Locker) []footprint.Holding {
	return nil // of a fixed size
}

// UnchargedBytes implements footprint.Accountable.
func (meanings) UnchargedBytes() int { return 0 }

// Ending implements footprint.Accountable.
func (meanings) Ending() string { return "with the shard" }
