package catalog

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
	"github.com/sluice-iot/sluice/shard/device"
)

// recordBytes is the estimated memory of a record, excluding its content. Replicas must agree on it.
const recordBytes = 128

// reserve charges a new record to the budget, or returns false.
func (s *State) reserve(r *Record, urgent bool) bool {
	if !s.Budget.CoversAll() {
		return true
	}
	if !urgent && (!s.Budget.Allows(device.QueueGrowth) || s.Budget.QuotaClosed(device.Jobs)) {
		return false
	}
	s.Budget.Charge(recordBytes + r.bytes())
	s.Budget.ChargeQuota(device.Jobs, recordBytes+r.bytes())
	return true
}

// Holdings implements footprint.Accountable. The entries of jobs are their executions, so records add none.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.Holding{Kind: footprint.KindJobs, OwnerType: "job"}
	footprint.Count(lock, func() uint32 { return uint32(len(s.records)) }, func(i uint32) {
		h.AddMany(s.records[i].ID, 0, recordBytes+s.records[i].bytes())
	})
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int {
	if s.Budget.CoversAll() {
		return 0
	}
	return s.bytes
}

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "90 days after the job's last execution" }
