// Package gate holds work back for a moment, and tells when what had begun before has ended. Work that must not block is
// kept and done in its order when the gate opens; other work waits.
//
//	if !g.Enter() {
//		return g.Hold(size, most, work)
//	}
//	defer g.Leave()
//	work()
//
// One goroutine closes and opens a gate; everything else is for any. The zero value is open.
package gate

import (
	"context"
	"sync"
	"sync/atomic"
)

// Gate is one.
type Gate struct {
	closed atomic.Bool
	inside atomic.Int64

	mu     sync.Mutex
	held   []func()
	bytes  int64
	opened chan struct{} // nil while it is open
}

// Closed reports whether it is.
func (g *Gate) Closed() bool { return g.closed.Load() }

// Enter reports whether work may begin. Then Leave follows.
func (g *Gate) Enter() bool {
	if g.inside.Add(1); g.closed.Load() { // in this order, so that Empty cannot miss it
		g.inside.Add(-1)
		return false
	}
	return true
}

// Leave ends what Enter has begun.
func (g *Gate) Leave() { g.inside.Add(-1) }

// Empty reports whether everybody who has entered has left.
func (g *Gate) Empty() bool { return g.inside.Load() == 0 }

// Hold keeps work until the gate opens, and does it at once if it has meanwhile. It is false, and work is not done, if
// more than most bytes would be kept.
func (g *Gate) Hold(bytes, most int64, work func()) bool {
	g.mu.Lock()
	if g.opened == nil {
		g.inside.Add(1) // Close takes mu
		g.mu.Unlock()
		defer g.Leave()
		work()
		return true
	}
	defer g.mu.Unlock()
	if g.bytes+bytes > most {
		return false
	}
	g.held, g.bytes = append(g.held, work), g.bytes+bytes
	return true
}

// Pass is Enter that waits. Leave follows unless ctx has ended.
func (g *Gate) Pass(ctx context.Context) error {
	for !g.Enter() {
		g.mu.Lock()
		opened := g.opened
		g.mu.Unlock()
		if opened == nil {
			continue
		}
		select {
		case <-opened:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Close lets nobody enter any more.
func (g *Gate) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened == nil {
		g.opened = make(chan struct{})
		g.closed.Store(true)
	}
}

// Open does the work that was kept, and what comes meanwhile behind it, and then lets everybody enter.
func (g *Gate) Open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.held) > 0 {
		held := g.held
		g.held, g.bytes = nil, 0
		g.mu.Unlock()
		for _, work := range held {
			work()
		}
		g.mu.Lock()
	}
	if g.opened != nil {
		g.closed.Store(false)
		close(g.opened)
		g.opened = nil
	}
}
