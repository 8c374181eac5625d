package broker

import (
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker/usage"
)

// enqueue puts p behind the earlier publishes of its connection, and submits it at once if it may be admitted.
// It blocks the reader while too many bytes wait.
func (c *conn) enqueue(p *publish) verdict {
	c.mu.Lock()
	if p.QoS > 0 {
		switch c.ids.admit(p.QoS, p.PacketID, c.receiveMaximum()) {
		case idOverLimit:
			c.mu.Unlock()
			return c.reject(packets.ErrReceiveMaximum)
		case idInProgress:
			c.replays.Load().Answered(p.at)
			c.mu.Unlock()
			return handled
		case idRepeated:
			p.repeated = true
			p.answerOnly = true
			p.refusal = packets.Code{}
		}
		c.trackLocked(p)
	}
	c.armDeadlineLocked(p.at)
	if c.in.waiting.n == 0 && !c.in.submitting && !c.b.draining.Load() && c.mayAdmitLocked(p) {
		if p.isPersistent() { // it waits for its number
			c.reserveTime(p)
		}
		c.admitLocked(p)
		c.mu.Unlock()
		if !p.answerOnly {
			c.b.submit(p)
		}
		return handled
	}
	c.reserveTime(p)
	c.in.pushWaiting(p)
	total := c.b.waitBytes.Add(p.bytes)
	behind := c.in.departed
	for !c.life.isClosing() && c.in.waiting.n > 0 && (c.b.draining.Load() || c.in.waitingBytes > c.waitBytesMaxLocked(total) || total > c.b.cfg.WaitBytesTotal) {
		behind = !c.b.draining.Load()
		c.watchDepartureLocked()
		c.changed.Wait()
		total = c.b.waitBytes.Load()
	}
	closing := c.life.isClosing()
	c.mu.Unlock()
	if closing {
		if behind && p.QoS == 0 {
			c.b.noteUnread(c.client)
		}
		return refuse
	}
	return handled
}

// restrainedBytesMax is about 14,000 small publishes.
const restrainedBytesMax = 8 << 20

// waitBytesMaxLocked lets a connection that may wait for long be read further, so that its pings are answered and its messages get
// their true times. Half of the room of all connections stays for the others.
func (c *conn) waitBytesMaxLocked(total int64) int64 {
	if c.in.restrained && total <= c.b.cfg.WaitBytesTotal/2 {
		return max(restrainedBytesMax, c.b.cfg.WaitBytesMax)
	}
	return c.b.cfg.WaitBytesMax
}

// reserveTime keeps a wait from changing the time of messages without a timestamp.
func (c *conn) reserveTime(p *publish) {
	if reserve := c.b.cfg.ReserveTime; reserve != nil && !p.forwardOnly && !p.answerOnly {
		p.Reserved = reserve(p.Received)
	}
}

// receiveMaximum returns 0 for clients before MQTT 5, which do not know it.
func (c *conn) receiveMaximum() int {
	if c.version < 5 {
		return 0
	}
	return c.b.cfg.Window
}

// mayAdmitLocked reports whether the window, the limits and the byte budget allow p, and takes its share of the budget.
// Exchanges that wait for PUBREL do not count, because their PUBREL may be unread behind p. Packet IDs bound them.
func (c *conn) mayAdmitLocked(p *publish) bool {
	if p.forwardOnly && c.overtakesLocked(p) {
		return false
	}
	return c.in.active.n < c.b.cfg.Window && !c.holdLocked(p) && !c.pausedLocked(p) && !c.yieldsLocked(p) &&
		!c.limitedLocked(p) && (p.answerOnly || c.b.budget.take(c, p))
}

// admitLocked makes p active. The caller submits it, unless it is answerOnly.
func (c *conn) admitLocked(p *publish) {
	c.in.restrained = false
	c.in.pushActive(p)
	c.b.unanswered.Add(1)
	if p.answerOnly {
		p.state = publishCommitted
		p.account(&p.result)
		c.startPumpLocked()
	} else if p.forwardOnly {
		c.handLocked(p)
	} else {
		c.sentLocked(p)
	}
}

// releaseWaitingLocked returns the resources of a publish that was taken from the waiting list and will not be admitted.
func (c *conn) releaseWaitingLocked(p *publish) {
	c.b.waitBytes.Add(-p.bytes)
	p.charge.Settle(usage.Amount{})
	if p.hasBudget {
		c.b.budget.put(p.bytes, !p.forwardOnly) // leave wakes who waits for it
	}
}
