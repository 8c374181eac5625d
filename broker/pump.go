package broker

import (
	"time"
)

// startPumpLocked starts the pump unless it runs. The connection, which Close waits for, outlives every pump.
func (c *conn) startPumpLocked() {
	if c.out.pumping || c.life.isEnded() {
		return
	}
	c.out.pumping = true
	c.b.running.Add(1)
	if c.life.parked && c.in.len() == 1 {
		c.b.pumps.Go((*conn).pump, c)
	} else {
		go c.pump() // it starts later than a queued one, so more packets share its write
	}
}

// pump routes committed publishes, acknowledges them, submits waiting ones and writes the buffer, until no work is left. More
// packets accumulate during a write, so a burst of commits needs only a few writes.
func (c *conn) pump() {
	defer c.b.running.Done()
	answered := make([]*publish, 0, 4) // on the stack
	var admitted, routable []*publish
	for {
		c.mu.Lock()
		c.in.submitting = false
		routable = c.in.takeRoutable(routable[:0])
		answered, admitted = c.advanceLocked(answered[:0], admitted[:0])
		if len(answered)+len(admitted)+len(routable)+len(c.out.buffer) == 0 {
			c.stopPumpLocked()
			c.mu.Unlock()
			return
		}
		c.in.submitting = len(admitted) > 0
		buffer, inserts := c.beginWriteLocked()
		broken := c.life.isBroken()
		c.mu.Unlock()
		for _, p := range admitted {
			c.b.submit(p)
		}
		if len(admitted) > 0 {
			c.b.budget.wake() // there may be room for the next connection
		}
		for _, p := range routable {
			growStack(false)
			c.b.routeCommitted(p)
		}
		if len(buffer) > 0 {
			c.write(buffer, inserts, broken)
		}
		c.recordAnswers(answered)
	}
}

func (c *conn) stopPumpLocked() {
	c.out.pumping = false
	c.out.keepOneBuffer()
	if c.life.parked {
		c.out.dropBuffers()
	}
	c.changed.Broadcast()
}

// beginWriteLocked returns nil if there is nothing to write.
func (c *conn) beginWriteLocked() ([]byte, []insert) {
	if len(c.out.buffer) == 0 {
		return nil, nil
	}
	return c.out.beginWrite(c.b.elapsed())
}

// advanceLocked acknowledges the routed publishes at the head of the active list, and admits waiting ones, as long as either makes
// room for the other.
func (c *conn) advanceLocked(answered, admitted []*publish) ([]*publish, []*publish) {
	for progress := true; progress; {
		progress = false
		for c.in.active.n > 0 && c.in.active.first.state == publishRouted && c.answerLocked(c.in.active.first) {
			answered = append(answered, c.in.popActive())
			progress = true
		}
		for c.in.waiting.n > 0 && (c.life.isFinishing() || !c.life.isClosing() && !c.b.draining.Load()) && c.mayAdmitLocked(c.in.waiting.first) {
			p := c.in.popWaiting()
			c.b.waitBytes.Add(-p.bytes)
			c.admitLocked(p)
			if !p.answerOnly {
				admitted = append(admitted, p)
			}
			progress = true
		}
	}
	if len(answered)+len(admitted) > 0 {
		c.changed.Broadcast()
	}
	return answered, admitted
}

// recordAnswers updates the metrics, and the count that a drain waits for.
func (c *conn) recordAnswers(answered []*publish) {
	if len(answered) == 0 {
		return
	}
	now := time.Now()
	replays := c.replays.Load()
	for _, p := range answered {
		replays.Answered(now)
		if p.QoS > 0 && !p.answerOnly && !p.forwardOnly {
			c.b.metrics.ackLatency.Observe(now.Sub(p.at).Seconds())
			c.b.acked.Add(1)
		}
	}
	c.b.answered(len(answered))
}
