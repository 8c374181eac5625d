package mux

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/tick"
)

// deferral says how long a frame may wait to share a write with others. Any earlier write takes it along.
type deferral uint8

const (
	deferNever deferral = iota
	deferRound          // for roundDelay, see Config.Deferrable
	deferIdle           // until the next tick: heartbeats and appends without entries
)

// roundDelay lets the goroutines of all groups queue their frames of a round. Go's timers are no finer.
const roundDelay = time.Millisecond

// deferralOf returns the deferral of a Raft request and of its response.
func (m *Mux) deferralOf(request any) deferral {
	a, ok := request.(*raft.AppendEntriesRequest)
	switch {
	case !ok:
		return deferNever
	case len(a.Entries) == 0:
		return deferIdle
	case m.cfg.Deferrable == nil || slices.ContainsFunc(a.Entries, func(e *raft.Log) bool { return !m.cfg.Deferrable(e.Data) }):
		return deferNever
	}
	return deferRound
}

// deferralOfBody returns the deferral of a service's request and of its response.
func (m *Mux) deferralOfBody(kind Kind, body []byte) deferral {
	if kind == m.cfg.DeferrableKind && m.cfg.Deferrable != nil && m.cfg.Deferrable(body) {
		return deferRound
	}
	return deferNever
}

// push queues f and wakes the writer when its deferral ends. mu is held.
func (c *conn) push(q *queue, f *frame) {
	q.push(f)
	if f.deferral == deferNever {
		c.work.Signal()
		return
	}
	if c.gathering != deferNever && c.gathering <= f.deferral {
		return
	}
	c.gathering = f.deferral
	if c.gather == nil {
		c.gather = time.AfterFunc(c.untilGathered(), c.gathered)
	} else {
		c.gather.Reset(c.untilGathered())
	}
}

func (c *conn) untilGathered() time.Duration {
	switch {
	case c.gathering == deferRound:
		return roundDelay
	case c.dialed:
		return tick.Until(gatherRequests)
	}
	return tick.Until(gatherAnswers)
}

// gathered ends the wait of deferred frames.
func (c *conn) gathered() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gathering = deferNever
	c.work.Signal()
}
