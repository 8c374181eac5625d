package pubsub

import (
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// nodesMax is how long a publisher waits for the nodes of its subscribers: one that stands still
// holds it up once.
const nodesMax = time.Second

// toNodes hands m to the nodes with connected subscribers, this one among them. Its publisher hears that
// it is done when they have it: what another client sends then, through another node, comes behind it.
// Telemetry waits for no reader, and QoS 0 for nobody.
func (h *Hub) toNodes(r *route, m *session.Message, key session.Key, done func(error)) {
	s := m.From
	if s == nil {
		h.distribute(r, m, key, done)()
		return
	}
	if !h.unconfirmed.has(s) && h.tryToNodes(r, m, key, done) {
		return
	}
	h.unconfirmed.add(h, s, func() {
		for !h.tryToNodes(r, m, key, done) {
			if _, err := h.authorizeOne(h.ctx, s); err != nil {
				done(errClosed)
				return
			}
		}
	})
}

// tryToNodes is toNodes for a fenced message. It does nothing and returns false if the sender needs a confirmation.
func (h *Hub) tryToNodes(r *route, m *session.Message, key session.Key, done func(error)) bool {
	if m.From.Client == "" {
		h.noticeStall()
	}
	h.terms.delivering.RLock()
	cleared := h.cleared(m.From, h.terms.number.Load())
	if !cleared {
		h.terms.delivering.RUnlock()
		return false
	}
	if m.From.Has(fence.Withdrawn) {
		h.terms.delivering.RUnlock()
		done(fence.ErrWithdrawn)
		return true
	}
	last := h.distribute(r, m, key, done)
	h.terms.delivering.RUnlock()
	last()
	return true
}

// noteAbsent records a message for the peers whose subscribers it may miss.
func (h *Hub) noteAbsent(r *route, m *session.Message) {
	if m.QoS == 0 {
		return
	}
	for _, p := range h.know().absent {
		if _, sent := r.peers[p.id]; !sent {
			p.missed.add(m)
		}
	}
	if !r.skipped {
		return
	}
	for _, p := range h.knownPeers() {
		if p.away.Load() {
			p.missed.add(m)
		}
	}
}

// distribute queues m for the peers, and gives it to the local clients. It leaves the last step, which may call done, to the caller.
func (h *Hub) distribute(r *route, m *session.Message, key session.Key, done func(error)) (last func()) {
	h.noteAbsent(r, m)
	var over func()
	waits := len(r.peers) > 0 && m.QoS > 0 && !committed(m)
	if waits {
		over = allOver(len(r.peers)+1, done)
	}
	for id, groups := range r.peers {
		if p := h.peer(id); p != nil {
			p.forward(m, groups, key.Print(), over)
		} else if waits {
			over()
		}
	}
	h.handOver(m, r.local, key.Print())
	if waits {
		return over
	}
	return func() { done(nil) }
}

// allOver returns a function whose nth call calls done, unless nodesMax was over before.
func allOver(n int, done func(error)) func() {
	c := &countdown{done: done}
	c.left.Store(int32(n))
	c.timeout = time.AfterFunc(nodesMax, c.end)
	return c.step
}

type countdown struct {
	left    atomic.Int32
	ended   atomic.Bool
	timeout *time.Timer
	done    func(error)
}

func (c *countdown) step() {
	if c.left.Add(-1) == 0 {
		c.timeout.Stop()
		c.end()
	}
}

func (c *countdown) end() {
	if !c.ended.Swap(true) {
		c.done(nil)
	}
}
