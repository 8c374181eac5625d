package mux

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

func TestDeferrableRequestsShareAWriteAndDelayNoOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newSimNet()
		deferring := func(c *Config) {
			c.DeferrableKind = 64
			c.Deferrable = func(body []byte) bool { return string(body) == "round" }
		}
		a, b := newSimMux(t, n, peerID(0), deferring), newSimMux(t, n, peerID(1), deferring)
		defer func() { _, _ = a.Close(), b.Close() }()
		b.Handle(64, echo)
		call := func(body string) time.Duration {
			began := time.Now()
			if _, err := a.Call(t.Context(), peerID(1), 64, 0, []byte(body)); err != nil {
				t.Error(err)
			}
			return time.Since(began)
		}
		call("connect")
		alone := call("command")
		writes := func() float64 { return testutil.ToFloat64(a.metrics.writes) + testutil.ToFloat64(b.metrics.writes) }
		before := writes()
		var calls sync.WaitGroup
		for range 20 {
			calls.Go(func() { call("round") })
			time.Sleep(roundDelay / 40)
		}
		calls.Wait()
		if got := writes() - before; got > 4 { // a ping may add two
			t.Errorf("20 requests and responses took %v writes, want 2", got)
		}
		calls.Go(func() { call("round") })
		synctest.Wait()
		if got := call("command"); got != alone {
			t.Errorf("a request behind a deferred one took %v, want %v", got, alone)
		}
		calls.Wait()
	})
}
