package state

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
	"github.com/sluice-iot/sluice/shard/device"
)

// Estimated memory, excluding strings. Replicas must agree on these, so a change needs a feature level.
const (
	jobBytes    = 512
	targetBytes = 48 // in the list and in the matcher
	// essentialDetailBytes are kept regardless of the budget, which is enough for an error code and a short reason.
	essentialDetailBytes = 128
)

func (j *job) bytes() int {
	bytes := jobBytes + len(j.Document)
	for _, id := range j.Targets.IDs {
		bytes += targetBytes + len(id)
	}
	return bytes
}

func (s *State) charge(bytes int) {
	if s.Budget.CoversAll() {
		s.Budget.Charge(bytes)
		s.Budget.ChargeQuota(device.Jobs, bytes)
	}
}

// hasRoom reports whether a job may get another execution.
func (s *State) hasRoom(j *job) bool {
	if s.bytes >= s.bytesMax {
		return false
	}
	return !s.Budget.CoversAll() || s.Budget.Allows(device.QueueGrowth) && s.Budget.WithinQuota(device.Jobs) || s.rollsBack(j)
}

// rollsBack reports whether a job takes back an update, which must not wait for memory. All such jobs together may have as
// many executions as the update.
func (s *State) rollsBack(j *job) bool {
	if j.After == nil || j.After.Failed {
		return false
	}
	update := s.byID[j.After.Job]
	if update == nil {
		return !j.resolved // it has no devices here
	}
	if update.Confirm == nil || update.After != nil {
		return false
	}
	executions := 0
	for _, other := range s.jobs {
		if other.After != nil && other.After.Job == update.ID && !other.After.Failed {
			executions += other.counts.Total()
		}
	}
	return executions <= update.counts.Total()
}

// mayKeep reports whether the budget allows the details that a device reports of an execution.
func (s *State) mayKeep(e *execution, details map[string]string) bool {
	if !s.Budget.CoversAll() || s.Budget.Allows(device.QueueGrowth) {
		return true
	}
	bytes := 0
	for name, value := range details {
		bytes += len(name) + len(value)
	}
	return bytes <= max(essentialDetailBytes, len(e.details))
}

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.Holding{Kind: footprint.KindJobs, OwnerType: "job"}
	lock.Lock()
	defer lock.Unlock()
	for i := 0; i < len(s.jobs); i++ {
		j := s.jobs[i]
		h.AddMany(j.ID, j.counts.Total(), jobBytes+len(j.Targets.IDs)*targetBytes+j.executionBytes)
		if i%changesMax == changesMax-1 {
			yield(lock)
		}
	}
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
