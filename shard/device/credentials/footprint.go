package credentials

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// rowBytes is the estimated memory of a row of a table, excluding its content.
const rowBytes = 48

// Holdings implements footprint.Accountable.
func (s *Accounts) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.ByDevice()
	s.each(lock, func(row string) { h.Add(deviceKey(row), rowBytes+len(row)) })
	lock.Lock()
	defer lock.Unlock()
	h.Bytes += int64(s.UnchargedBytes())
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *Accounts) UnchargedBytes() int {
	return int(s.devices.rows.Len()) * (rowBytes + 2*digestKeyBytes)
}

// Ending implements footprint.Accountable.
func (*Accounts) Ending() string { return "with the device, whose ID stays barred" }
