package broker

import (
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// A reader that waits for room cannot see the end of its connection, which lies behind the unread packets. A timer looks at the
// socket instead. Once the client has gone, its remaining publishes pass like those that were waiting at the end of the stream.

const (
	departureLook = 500 * time.Millisecond
	// pingAnswerMax is below the time for which usual clients wait for a PINGRESP.
	pingAnswerMax = 4 * time.Second
	// replacedReadMax is how long the backlog of a replaced connection is read while its client has not visibly closed it.
	replacedReadMax = 10 * time.Second
)

// isLeavingLocked reports whether the client has gone. Only slow subscribers still hold its publishes back.
func (c *conn) isLeavingLocked() bool { return c.life.isFinishing() || c.in.departed }

// departLocked ends all waiting for limits, other clients and room in the log.
func (c *conn) departLocked() {
	c.in.departed = true
	if c.in.waiting.n > 0 {
		c.startPumpLocked()
	}
}

// watchDepartureLocked precedes a wait of the reader.
func (c *conn) watchDepartureLocked() {
	if !c.in.watched && !c.in.departed {
		c.in.watched = true
		c.lookForDeparture(c.b.elapsed() + c.keepAlive/2)
	}
}

// lookForDeparture also answers the pings that may lie behind the unread packets, from answerAt on. Otherwise the client would
// give up a connection that is only slow.
func (c *conn) lookForDeparture(answerAt time.Duration) {
	time.AfterFunc(departureLook, func() {
		closed := c.peerClosed()
		if now := c.b.elapsed(); !closed && c.keepAlive > 0 && now >= answerAt {
			answerAt = now + min(c.keepAlive/4, pingAnswerMax)
			closed = c.send([]byte{packets.Pingresp << 4, 0}) != nil
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case c.life.isClosing() || c.in.waiting.n == 0 || c.in.departed:
			c.in.watched = false
		case closed:
			c.in.watched = false
			c.departLocked()
		default:
			c.lookForDeparture(answerAt)
		}
	})
}

// replace ends a connection whose client has connected again. If the client has closed it, its last packets are still read.
func (c *conn) replace() {
	if c.sender != nil && c.peerClosed() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	// The client's close can wait behind a backlog in its own socket, and nobody resends QoS 0.
	if p := c.in.waiting.first; c.sender != nil && c.in.watched && p != nil && p.QoS == 0 {
		c.departLocked()
		c.endReplacedAfterBacklog(c.b.elapsed() + replacedReadMax)
		return
	}
	if !c.in.departed {
		c.failLocked(packets.ErrSessionTakenOver)
	}
}

func (c *conn) endReplacedAfterBacklog(deadline time.Duration) {
	time.AfterFunc(departureLook, func() {
		closed := c.peerClosed()
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case closed || c.life.isClosing(): // the reader reaches the end by itself
		case c.in.len() > 0 && c.b.elapsed() < deadline:
			c.endReplacedAfterBacklog(deadline)
		default:
			c.failLocked(packets.ErrSessionTakenOver)
		}
	})
}
