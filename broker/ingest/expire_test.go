package ingest

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// connection ends when it is interrupted, or when a publish has no known outcome.
type connection struct{ closed atomic.Bool }

func (c *connection) Interrupt() { c.closed.Store(true) }

func TestResentMessagesKeepTheirOrderAfterAnOutage(t *testing.T) {
	for _, seconds := range []int{13, 17, 24} {
		synctest.Test(t, func(t *testing.T) { resendInOrder(t, seconds) })
	}
}

func resendInOrder(t *testing.T, outageSeconds int) {
	const devices, rounds = blockMessagesMax, 30
	back := time.Now().Add(time.Duration(outageSeconds) * time.Second)
	n := newNetwork(1, func() fate {
		if time.Now().Before(back) {
			return notLeader
		}
		return pass
	})
	p := open(t, n, func(c *Config) { c.Shards, c.BytesOpenMax = 1, 64<<20 })
	defer p.Close()
	acknowledged := make([]atomic.Bool, devices*rounds)
	conn, next := &connection{}, 0
	for round := 1; round <= rounds; round++ {
		if conn.closed.Load() {
			conn, next = &connection{}, 0
		}
		for ; next < round*devices && !conn.closed.Load(); next++ {
			if acknowledged[next].Load() {
				continue
			}
			own, i := conn, next
			payload := fmt.Appendf(nil, `{"timestamp":%d,"sensors":{"t":1}}`, start+int64(i))
			pub := &telemetry.Publish{Device: fmt.Sprint("d", i%devices), Payload: payload, Received: start, Sender: own}
			p.Publish(pub, func(r telemetry.Result) {
				if r.Unknown > 0 {
					own.Interrupt()
				} else {
					acknowledged[i].Store(true)
				}
			})
			if i < inFlightMax { // the blocks that the shard may have are small
				time.Sleep(300 * time.Millisecond)
			}
		}
		time.Sleep(time.Second)
	}
	drain(t, p)
	stored := n.stored(t)
	for d := range devices {
		if times := stored[fmt.Sprint("d", d)]; len(times) != rounds || !slices.IsSorted(times) {
			t.Fatalf("after %d s, device %d has %v, want %d readings in order", outageSeconds, d, times, rounds)
		}
	}
}
