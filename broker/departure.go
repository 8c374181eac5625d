package broker

import (
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// A reader that waits for room cannot see the end of its connection, which lies behind the unread packets. A timer looks at the
// socket instead. Once the client has gone, its remaining publishes pass like those that were waiting at the end of the stream.

const (
	departureLook = 500 * time.Millisecond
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
		time.AfterFunc(departureLook, c.lookForDeparture)
	}
}

func (c *conn) lookForDeparture() {
	closed := c.peerClosed()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.in.watched = false
	switch {
	case c.life.isClosing() || c.in.waiting.n == 0:
	case closed:
		c.departLocked()
	default:
		c.watchDepartureLocked()
	}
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
