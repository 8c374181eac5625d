package ingest

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// queuedShard applies one block at a time, and records the longest wait for that.
type queuedShard struct {
	apply, travel time.Duration

	mu      sync.Mutex
	free    time.Time
	longest time.Duration
}

func (s *queuedShard) Propose(id telemetry.ShardID, p rpc.Proposal, done func(rpc.Answer, error)) {
	s.propose(id, p.Encode(), func(response []byte, err error) { done(rpc.EncodedAnswer(response), err) })
}

func (s *queuedShard) propose(_ telemetry.ShardID, _ []byte, done func([]byte, error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := max(0, time.Until(s.free)) + s.apply
	s.free, s.longest = time.Now().Add(wait), max(s.longest, wait)
	time.AfterFunc(wait+s.travel, func() { done(encoded(readings.Result{Status: readings.StatusApplied}), nil) })
}

func TestABacklogWaitsAtItsOriginWithoutLosingThroughput(t *testing.T) {
	const blocks = 24
	for name, c := range map[string]struct{ apply, travel, total time.Duration }{
		"overloaded": {600 * time.Millisecond, 0, (blocks + 2) * 600 * time.Millisecond},
		"distant":    {time.Millisecond, 100 * time.Millisecond, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			shard, began := &queuedShard{apply: c.apply, travel: c.travel}, time.Now()
			p := open(t, shard, func(c *Config) { c.Shards, c.BytesOpenMax = 1, 64<<20 })
			defer p.Close()
			for i := range blocks * blockMessagesMax {
				publish(p, "d", i, func(r telemetry.Result) {
					if r.Applied != 1 {
						t.Errorf("%s: publish %d: %+v", name, i, r)
					}
				})
			}
			drain(t, p)
			if took := time.Since(began); took > c.total || shard.longest > 2*slowCommit {
				t.Errorf("%s: took %v, want at most %v; the shard's queue reached %v", name, took, c.total, shard.longest)
			}
		})
	}
}
