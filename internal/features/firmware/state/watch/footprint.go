package watch

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// anomalyBytes is the estimated memory of an anomaly that a rollout has seen.
const anomalyBytes = 160

func (s *State) anomalyCount() (n int) {
	for _, w := range s.watches {
		n += len(w.anomalies)
	}
	return n
}

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.Holding{OwnerType: "job"}
	lock.Lock()
	defer lock.Unlock()
	for _, w := range s.watches {
		h.AddMany(w.job, len(w.anomalies), len(w.anomalies)*anomalyBytes)
	}
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int { return s.anomalyCount() * anomalyBytes }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "with the rollout" }
