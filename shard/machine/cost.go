package machine

import "time"

// The CPU time of replaying a log, on one core of the Xeon in docs/reference/benchmarks.md with a large fleet.
// A model instead of a measurement: elapsed time grows with the load, and would cause most snapshots when there is least CPU for them.
const (
	entryCost   = 15 * time.Microsecond
	messageCost = 2 * time.Microsecond
	readingCost = 1 * time.Microsecond
)

// ApplyCost estimates the CPU time of applying all entries that this Machine has been given. It is not part of the replicated state.
func (m *Machine) ApplyCost() time.Duration { return time.Duration(m.applyCost.Load()) }

// MessageCost returns the part of an ApplyCost that does not depend on how the messages were batched.
func MessageCost(applyCost time.Duration, entries int) time.Duration {
	return applyCost - time.Duration(entries)*entryCost
}
