package broker

import (
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

const (
	closeTimeout   = time.Second     // for writing the last bytes
	lingerTimeout  = time.Second     // for the client to read them, because closing a socket with unread input resets it
	lingerMax      = 5 * time.Second // in total, for a client that keeps acknowledging
	lingerBytesMax = 32 << 10        // more than the acknowledgements of a full window
)

// finish ends a connection whose reader has stopped. It sends the cause, writes the buffered bytes and closes the socket. It then
// waits for the remaining publishes, because subscribers get them even if their publisher has gone.
func (c *conn) finish() {
	if c.flushLastBytes() {
		c.linger()
	}
	_ = c.Conn.Close() // all bytes have been written, or the write has failed
	c.awaitPublishes()
	c.b.budget.leave(c)
	c.unwatch()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.in.deadline != nil {
		c.in.deadline.Stop()
	}
	c.out.dropBuffers()
	c.out.inserts = nil
	c.out.aliases = nil
	c.reader.aliases = nil
	c.ids.qos2 = nil
	c.b.pool.back(&c.out.borrowed, 0)
}

// flushLastBytes returns whether the client should get time to read a DISCONNECT.
func (c *conn) flushLastBytes() (linger bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.finish() { // the deadline of the last write may have passed
		_ = c.Conn.SetWriteDeadline(time.Now().Add(closeTimeout))
	}
	c.dropResendableLocked()
	if c.version == 5 && c.session != nil && c.life.cause.Code >= packets.ErrUnspecifiedError.Code && c.life.canSend() {
		c.out.buffer = c.appendDisconnect(c.out.buffer, c.life.cause)
		linger = !c.reader.noLinger
	}
	c.life.mute()
	if len(c.out.buffer) > 0 {
		c.startPumpLocked()
	}
	for (c.out.writing || len(c.out.buffer) > 0) && !c.life.isBroken() {
		c.changed.Wait()
	}
	return linger
}

func (c *conn) awaitPublishes() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.life.breakOutput()
	if c.in.len() > 0 {
		c.startPumpLocked() // an unknown result no longer blocks the publishes behind it
	}
	for c.in.len() > 0 || c.out.pumping {
		c.changed.Wait()
	}
	c.life.end()
}

// dropResendableLocked drops the waiting publishes that the client will resend, because they must not overtake its next
// connection. Clients resend no QoS 0, and nothing after a DISCONNECT.
func (c *conn) dropResendableLocked() {
	if c.goodbye {
		return
	}
	if c.in.active.n > 0 {
		c.b.requests.abandon(c)
	}
	for range c.in.waiting.n {
		if p := c.in.popWaiting(); p.QoS == 0 {
			c.in.pushWaiting(p)
		} else {
			c.releaseWaitingLocked(p)
		}
	}
}

// linger lets the client read the last bytes before the socket goes away.
func (c *conn) linger() {
	if closeWrite(c.Conn) != nil {
		return
	}
	buf := make([]byte, 512)
	end := time.Now().Add(lingerMax)
	for left := lingerBytesMax; left > 0 && time.Now().Before(end); { // a peer that keeps sending is not waited for
		if c.Conn.SetReadDeadline(time.Now().Add(lingerTimeout)) != nil {
			return
		}
		n, err := c.Conn.Read(buf)
		if err != nil {
			return
		}
		left -= n
	}
}

// appendDisconnect encodes an MQTT 5 DISCONNECT.
func (c *conn) appendDisconnect(dst []byte, code packets.Code) []byte {
	reason := clip(code.Reason, reasonBytesMax)
	size := 1
	if c.problemInfo && reason != "" && (c.packetMax == 0 || 16+len(reason) < int(c.packetMax)) {
		size = 1 + sizeVarint(3+len(reason)) + 3 + len(reason)
	}
	dst = append(appendVarint(append(dst, packets.Disconnect<<4), size), code.Code)
	if size > 1 {
		dst = appendVarint(dst, 3+len(reason))
		dst = appendString(append(dst, packets.PropReasonString), reason)
	}
	return dst
}
