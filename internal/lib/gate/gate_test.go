package gate

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// Work is done once and in its order, and none while the gate is closed and empty.
func TestWorkKeepsItsOrderAndStaysOutOfAPause(t *testing.T) {
	const workers, each = 4, 5000
	var g Gate
	var paused atomic.Bool
	var done [workers]atomic.Int64
	var all sync.WaitGroup
	for w := range workers {
		all.Go(func() {
			for i := range int64(each) {
				work := func() {
					if paused.Load() || !done[w].CompareAndSwap(i, i+1) {
						t.Errorf("work %d after %d, in a pause: %v", i, done[w].Load(), paused.Load())
					}
				}
				if w == 0 && g.Pass(t.Context()) == nil || g.Enter() {
					work()
					g.Leave()
				} else if !g.Hold(1, workers*each, work) {
					t.Error("there is room")
				}
				runtime.Gosched()
			}
		})
	}
	for done[0].Load() < each && !t.Failed() {
		for g.Close(); !g.Empty(); {
			runtime.Gosched()
		}
		paused.Store(true)
		runtime.Gosched()
		paused.Store(false)
		g.Open()
		runtime.Gosched()
	}
	all.Wait()
	for w := range done {
		if n := done[w].Load(); n != each {
			t.Errorf("%d of %d are done", n, each)
		}
	}
}

func TestClosedGateBoundsWhatWaits(t *testing.T) {
	var g Gate
	g.Close()
	done := 0
	if !g.Hold(6, 10, func() { done++ }) || g.Hold(6, 10, func() { done += 10 }) {
		t.Error("it does not keep exactly what fits")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := g.Pass(ctx); !errors.Is(err, context.Canceled) || done != 0 {
		t.Errorf("passed with %v, %d done", err, done)
	}
	if g.Open(); done != 1 || !g.Empty() {
		t.Errorf("%d done", done)
	}
}
