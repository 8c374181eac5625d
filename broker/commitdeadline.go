package broker

import (
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// armDeadlineLocked starts the timer of the commit deadline, unless it runs. The timer checks only the oldest publish, so other
// publishes do not touch it.
func (c *conn) armDeadlineLocked(oldest time.Time) {
	if c.in.deadlineArmed {
		return
	}
	c.in.deadlineArmed = true
	d := time.Until(oldest.Add(c.b.cfg.CommitDeadline))
	if c.in.deadline == nil {
		c.in.deadline = time.AfterFunc(d, c.onDeadline)
	} else {
		c.in.deadline.Reset(d)
	}
}

var codeCommitDeadline = packets.Code{Code: packets.ErrServerBusy.Code, Reason: "publish not committed in time, send it again"}

// onDeadline ends a connection whose oldest publish has waited too long.
func (c *conn) onDeadline() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.in.deadlineArmed = false
	oldest := c.in.oldest()
	if oldest == nil {
		return
	}
	if since := c.sinceLocked(oldest); time.Since(since) < c.b.cfg.CommitDeadline {
		c.armDeadlineLocked(since)
		return
	} else if late, ok := c.b.overloaded(); ok && time.Since(since) < overloadDeadlines*c.b.cfg.CommitDeadline {
		c.armDeadlineLocked(late)
		return
	}
	c.failLocked(codeCommitDeadline)
	c.abandonLocked()
}

// Interrupt implements telemetry.Sender.
func (c *conn) Interrupt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failLocked(codeCommitDeadline)
	c.abandonLocked()
}

// abandonLocked gives up all unacknowledged publishes. The results of active ones still arrive, and are only counted.
func (c *conn) abandonLocked() {
	for c.in.active.n > 0 {
		p := c.in.popActive()
		p.orphaned = true
		c.b.answered(1)
		c.b.metrics.publishes[p.QoS][outcomeUnknown].Inc()
	}
	for c.in.waiting.n > 0 {
		c.releaseWaitingLocked(c.in.popWaiting())
	}
	c.changed.Broadcast()
}
