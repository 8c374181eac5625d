package alertlog

import (
	"sync"

	"github.com/google/btree"
	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// entryBytes is the estimated memory of an alert with its marks.
const entryBytes = 640

// Holdings implements footprint.Accountable.
func (l *Log) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	footprint.Walk(lock, func() *btree.BTreeG[*entry] { return l.byDevice }, func(e *entry) { h.Add(e.Device, entryBytes) })
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (l *Log) UnchargedBytes() int { return l.byID.Len() * entryBytes }

// Ending implements footprint.Accountable.
func (*Log) Ending() string { return "once all receivers know of the alert's end" }
