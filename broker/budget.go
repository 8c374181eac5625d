package broker

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

// budget bounds what is in flight of a node: all publishes in bytes, and telemetry by
// what the ingest path can commit in time. A connection that gets nothing is parked and
// woken in the order of arrival, once others have given back what its next publish takes.
type budget struct {
	max       int64
	allowance func() int64 // of telemetry; nil: no bound but max
	used      atomic.Int64
	paced     atomic.Int64 // the part of used that is telemetry
	parked    atomic.Int64 // how many are in the queues

	mu     sync.Mutex
	urgent list.List // urgent publishes that are the next ones of their connections; of each one is in the lists at most
	bulk   list.List // the same of others
	timer  bool      // wakes those who are parked when nothing is given back
}

const (
	// budgetShare is how much of its telemetry a connection may hand over before it is the
	// next one's turn: it wakes a pump and is answered in one write, which many publishes
	// must pay for.
	budgetShare = 64 << 10
	// budgetLook is how often it is looked for room while somebody waits for it: the allowance
	// may have grown, or a connection that was woken may have had no use for its turn.
	budgetLook = 50 * time.Millisecond
)

// take is called with c.mu held. One publish is always allowed, however large. The
// last eighth is for urgent ones: telemetry that nobody commits does not keep a
// command from the devices whose shards are well. Telemetry does not pass others'
// that waits already.
func (g *budget) take(c *conn, p *publish) bool {
	if p.hasBudget {
		c.in.grant = max(0, c.in.grant-p.bytes)
		return true
	}
	urgent := p.urgent()
	if p.forwardOnly || c.in.grant > 0 || g.parked.Load() == 0 {
		if g.try(p.bytes, urgent, !p.forwardOnly) {
			c.in.grant = max(0, c.in.grant-p.bytes)
			return true
		}
	}
	c.in.grant = 0
	if !c.in.awaitsBudget {
		c.in.awaitsBudget = true
		g.park(p, urgent)
	}
	return (p.forwardOnly || g.parked.Load() == 1) && g.try(p.bytes, urgent, !p.forwardOnly) // somebody may have given back before we were in the queue
}

func (g *budget) park(p *publish, urgent bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if urgent {
		p.conn.in.budgetPlace = g.urgent.PushBack(p)
	} else {
		p.conn.in.budgetPlace = g.bulk.PushBack(p)
	}
	g.parked.Add(1)
	if !g.timer {
		g.timer = true
		time.AfterFunc(budgetLook, g.look)
	}
}

func (g *budget) try(n int64, urgent, telemetry bool) bool {
	limit := g.max
	if !urgent {
		limit -= limit / 8
	}
	if !telemetry || g.allowance == nil {
		return takeUpTo(&g.used, n, limit)
	}
	if !takeUpTo(&g.paced, n, g.allowance()) {
		return false
	}
	if !takeUpTo(&g.used, n, limit) {
		g.paced.Add(-n)
		return false
	}
	return true
}

// takeUpTo adds n to used unless that is more than limit then.
func takeUpTo(used *atomic.Int64, n, limit int64) bool {
	for {
		now := used.Load()
		if now > 0 && now+n > limit {
			return false
		}
		if used.CompareAndSwap(now, now+n) {
			return true
		}
	}
}

// give returns n bytes and wakes who has a use for them.
func (g *budget) give(n int64, telemetry bool) {
	g.put(n, telemetry)
	g.wake()
}

func (g *budget) put(n int64, telemetry bool) {
	if telemetry && g.allowance != nil {
		g.paced.Add(-n)
	}
	g.used.Add(-n)
}

// wake wakes the first parked connection if there is room for its publish; that one wakes the
// next when its own publishes are decided.
func (g *budget) wake() {
	for g.parked.Load() > 0 {
		p := g.next()
		if p == nil || p.conn.unpark(p) {
			return
		}
		g.put(p.bytes, !p.forwardOnly)
	}
}

// next takes the first publish out of the queues, of urgent ones if there are any, together
// with the room that it needs. nil: nobody, or too little room. Then those behind it wait as
// well, because a large publish would find none if small ones took what is given back.
func (g *budget) next() *publish {
	g.mu.Lock()
	defer g.mu.Unlock()
	first := g.urgent.Front()
	if first == nil {
		if first = g.bulk.Front(); first == nil || !g.roomy() {
			return nil
		}
	}
	p := first.Value.(*publish)
	if !g.try(p.bytes, p.urgent(), !p.forwardOnly) {
		return nil
	}
	g.removeLocked(p.conn)
	return p
}

func (g *budget) removeLocked(c *conn) {
	g.urgent.Remove(c.in.budgetPlace) // does nothing if it is in the other one
	g.bulk.Remove(c.in.budgetPlace)
	c.in.budgetPlace = nil
	g.parked.Add(-1)
}

// leave takes a connection that ends out of the queues. If it was woken, it is the next one's turn.
func (g *budget) leave(c *conn) {
	g.mu.Lock()
	if c.in.budgetPlace != nil {
		g.removeLocked(c)
	}
	g.mu.Unlock()
	g.wake()
}

// roomy reports whether it is worth to wake a connection for its telemetry.
func (g *budget) roomy() bool {
	if g.allowance == nil {
		return true
	}
	paced, allowance := g.paced.Load(), g.allowance()
	return paced == 0 || paced+min(budgetShare, allowance/8) <= allowance
}

// look wakes who waits although nothing is given back.
func (g *budget) look() {
	g.wake()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.timer = g.urgent.Len()+g.bulk.Len() > 0; g.timer {
		time.AfterFunc(budgetLook, g.look)
	}
}

// unpark lets the pump try again, with room for p; false when the connection has no use for it.
func (c *conn) unpark(p *publish) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.in.awaitsBudget = false
	if c.life.isClosing() && !c.life.isFinishing() || c.in.waiting.n == 0 {
		return false
	}
	p.hasBudget = c.in.waiting.first == p // else it found room on its own
	c.in.grant = budgetShare
	c.startPumpLocked()
	return p.hasBudget
}
