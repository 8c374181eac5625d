package ingest

import (
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/shard/trace"
)

// Looking at what waits, again and again, must not change what is sent later.
func TestMessagesOfAShardThatIsAwayAreFoundWaitingOrGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var led atomic.Bool
		n := newNetwork(1, func() fate {
			if led.Load() {
				return pass
			}
			return notLeader
		})
		rec := trace.New(prometheus.NewRegistry(), trace.Config{BytesMax: 1 << 20})
		p := open(t, n, func(c *Config) { c.Shards, c.Trace = 1, rec })
		defer p.Close()
		in, l := NewIntake(func() string { return "" }, rec), newLedger()
		in.Open(p)
		const sent = 100
		for i := range sent {
			publish(p, "d", i, l.done(i))
			time.Sleep(time.Second/3 + time.Microsecond)
			synctest.Wait()
			found, waiting := rec.Find(trace.Query{Device: "d", From: math.MinInt64, To: math.MaxInt64, Limit: sent}, in.Unanswered("d")...).Messages, 0
			for _, m := range found {
				if m.Open {
					waiting++
				}
			}
			if len(found) != i+1 || waiting != int(p.Open()) {
				t.Fatalf("%d of %d are found, %d of them waiting, while %d are open", len(found), i+1, waiting, p.Open())
			}
		}
		waiting := int(p.Open())
		led.Store(true)
		time.Sleep(time.Second)
		stored := n.stored(t)["d"]
		if waiting == sent || p.Open() != 0 || len(slices.Compact(slices.Clone(stored))) != len(stored) || len(stored) < waiting || l.results[sent-1].Applied != 1 {
			t.Errorf("%d waited, %d are open, stored are %v", waiting, p.Open(), stored)
		}
	})
}
