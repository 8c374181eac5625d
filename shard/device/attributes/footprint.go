package attributes

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// Holdings implements footprint.Accountable.
func (*State) Holdings(sync.Locker) []footprint.Holding {
	return nil // counted as part of the devices
}

// UnchargedBytes implements footprint.Accountable.
func (*State) UnchargedBytes() int { return 0 }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return footprint.WithDevice }
