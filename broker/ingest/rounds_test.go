package ingest

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
)

// slowestAck publishes to all shards for two seconds. It returns the longest wait for shard 0 in the last second, and its blocks.
func slowestAck(t *testing.T, commit func(telemetry.ShardID) time.Duration) (slowest time.Duration, blocks uint64) {
	synctest.Test(t, func(t *testing.T) {
		p := open(t, routerFunc(func(id telemetry.ShardID, _ []byte, done func([]byte, error)) {
			time.AfterFunc(commit(id), func() { done(encoded(readings.Result{Status: readings.StatusApplied}), nil) })
		}), func(c *Config) { c.BytesOpenMax = 1 << 30 })
		defer p.Close()
		var mu sync.Mutex
		const messages = 8000
		for i := range messages {
			device, began := fmt.Sprint("d", i%16), time.Now()
			publish(p, device, i, func(telemetry.Result) {
				mu.Lock()
				defer mu.Unlock()
				if i >= messages/2 && telemetry.ShardOf(device, 3) == 0 {
					slowest = max(slowest, time.Since(began))
				}
			})
			time.Sleep(2 * time.Second / messages)
		}
		drain(t, p)
		blocks = p.homes.Load().queues[0].seq
	})
	return slowest, blocks
}

func TestRoundStartsWhenThePreviousOneIsCommitted(t *testing.T) {
	const commit = 20 * time.Millisecond
	slowest, blocks := slowestAck(t, func(telemetry.ShardID) time.Duration { return commit })
	if slowest > 2*commit || blocks > 150 {
		t.Errorf("slowest acknowledgement %v in %d blocks, want at most %v and little more than 100", slowest, blocks, 2*commit)
	}
}

func TestRoundsDoNotWaitForAStalledShard(t *testing.T) {
	const commit = 20 * time.Millisecond
	slowest, _ := slowestAck(t, func(id telemetry.ShardID) time.Duration {
		if id == 1 {
			return 5 * time.Second
		}
		return commit
	})
	if slowest > 2*commit {
		t.Errorf("slowest acknowledgement of a healthy shard %v, want at most %v", slowest, 2*commit)
	}
}
