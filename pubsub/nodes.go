package pubsub

import (
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/device/session"
)

// nodesMax is how long a publisher waits for the nodes of its subscribers: one that stands still
// holds it up once.
const nodesMax = time.Second

// toNodes hands m to the nodes with connected subscribers, this one among them. Its publisher hears that
// it is done when they have it: what another client sends then, through another node, comes behind it.
// Telemetry waits for no reader, and QoS 0 for nobody.
func (h *Hub) toNodes(r *route, m *session.Message, key session.Key, done func(error)) {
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
		over()
	} else {
		done(nil)
	}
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
