package broker

import (
	"maps"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// shardScan runs passes over all sessions in the background, on behalf of some shards. The callers also renew routing
// leases, which would expire during a pass per shard. Requests that arrive during a pass share the next one.
type shardScan[V any] struct {
	pass func(map[telemetry.ShardID]V)

	mu      sync.Mutex
	pending map[telemetry.ShardID]V // nil while no goroutine runs
}

// request schedules a pass. It does not block.
func (s *shardScan[V]) request(b *Broker, shards map[telemetry.ShardID]V) {
	if !b.track() {
		return
	}
	defer b.running.Done()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending == nil {
		s.pending = map[telemetry.ShardID]V{}
		b.running.Go(s.run)
	}
	maps.Copy(s.pending, shards)
}

func (s *shardScan[V]) run() {
	for shards := s.take(); len(shards) > 0; shards = s.take() {
		began := time.Now()
		s.pass(shards)
		time.Sleep(time.Since(began)) // use at most half a core
	}
}

func (s *shardScan[V]) take() map[telemetry.ShardID]V {
	s.mu.Lock()
	defer s.mu.Unlock()
	shards := s.pending
	if s.pending = nil; len(shards) > 0 {
		s.pending = map[telemetry.ShardID]V{}
	}
	return shards
}
