package flush

import (
	"math"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// groupRows is the intended size of a group's transaction. A node with less than half of it keeps the common beat.
	groupRows = 10_000
	groupsMax = 8
)

// stagger spreads the live writes of a busy node over the interval. Its shards form groups that write one after another, and
// the lowest of its shards gives the node an offset that differs from those of the other nodes.
type stagger struct {
	mu       sync.Mutex
	interval int64     // the number of the present interval
	volumes  [2]volume // of that interval, and of the one before
}

// volume describes the live writes of an interval.
type volume struct {
	rows   int
	lowest telemetry.ShardID // valid if there are rows
}

func (s *stagger) wrote(now time.Time, interval time.Duration, id telemetry.ShardID, rows int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance(now, interval)
	v := &s.volumes[0]
	if v.rows == 0 || id < v.lowest {
		v.lowest = id
	}
	v.rows += rows
}

func (s *stagger) advance(now time.Time, interval time.Duration) {
	present := now.UnixNano() / int64(interval)
	switch present - s.interval {
	case 0:
	case 1:
		s.volumes = [2]volume{1: s.volumes[0]}
	default:
		s.volumes = [2]volume{}
	}
	s.interval = present
}

// groups returns their number, and the node's offset as a share of the time between two of them.
func (s *stagger) groups(now time.Time, interval time.Duration) (n int, offset float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance(now, interval)
	v := s.volumes[1]
	if v.rows == 0 { // a change of the moments can leave an interval without writes
		v = s.volumes[0]
	}
	if v.rows < groupRows/2 {
		return 1, 0
	}
	return min((v.rows+groupRows/2)/groupRows, groupsMax), evenly(v.lowest)
}

// evenly gives each shard a number from 0 to 1. Multiples of the golden ratio lie evenly, however many there are.
func evenly(id telemetry.ShardID) float64 {
	_, part := math.Modf(float64(id) * math.Phi)
	return part
}

// liveBeat returns the latest moment at which the live lane of a shard was due.
func (s *stagger) liveBeat(now time.Time, interval time.Duration, id telemetry.ShardID) time.Time {
	n, offset := s.groups(now, interval)
	group := math.Floor(evenly(id) * float64(n))
	phase := time.Duration((group + offset) / float64(n) * float64(interval))
	return beat(now.Add(-phase), interval).Add(phase)
}
