package million

import (
	"bytes"
	"net"
	"sync"
	"time"
)

// slowness is the link and the processor of a client. The zero value adds no delay.
type slowness struct {
	roundTrip      time.Duration
	bytesPerSecond float64 // in each direction; 0 is unlimited
	handshakeDelay time.Duration
}

const (
	// connectTrips covers TCP, TLS 1.2 and CONNECT.
	connectTrips = 4
	// connectBytes covers two certificate chains.
	connectBytes = 8 << 10
	// segmentBytes arrive at a time on a link with a bandwidth.
	segmentBytes = 1400
)

func (s slowness) transfer(size int) time.Duration {
	if s.bytesPerSecond == 0 {
		return 0
	}
	return time.Duration(float64(size) / s.bytesPerSecond * float64(time.Second))
}

// exchange is the time that a request of some size and its response spend on the link.
func (s slowness) exchange(size int) time.Duration { return s.roundTrip + s.transfer(size) }

// connect is the most that the client itself adds to a connection attempt.
func (s slowness) connect() time.Duration {
	return connectTrips*s.roundTrip + s.transfer(connectBytes) + s.handshakeDelay
}

// beforeDial is the time of the TCP handshake and of the first message, which a server sees together.
func (s slowness) beforeDial() time.Duration { return 2 * s.roundTrip }

// wrap slows down a connection that was dialled after beforeDial.
func (s slowness) wrap(nc net.Conn, secure bool) net.Conn {
	if s == (slowness{}) {
		return nc
	}
	c := &slowConn{Conn: nc, slowness: s}
	if secure {
		c.computesBefore = 1 // the reply to the server's certificate
	}
	return c
}

// slowConn delays each write by the whole round trip, which neither side can tell from half of it in each direction. Delays
// overlap, as on a real link. The client's window bounds the data in transit.
type slowConn struct {
	net.Conn
	slowness
	computesBefore int // the number of the write that handshakeDelay precedes

	mu      sync.Mutex
	writes  int
	free    time.Time // when the link has sent all earlier writes
	transit []segment // a timer runs unless it is empty
}

type segment struct {
	due  time.Time
	data []byte
}

// Write never blocks. A failure of the delayed write closes the connection.
func (c *slowConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); c.free.Before(now) {
		c.free = now
	}
	if c.writes == c.computesBefore {
		c.free = c.free.Add(c.handshakeDelay)
	}
	delay := c.roundTrip
	if c.writes == 0 {
		delay = 0 // see beforeDial
	}
	c.writes++
	for rest := bytes.Clone(b); len(rest) > 0; {
		part := rest[:c.segmentSize(len(rest))]
		rest = rest[len(part):]
		c.free = c.free.Add(c.transfer(len(part)))
		c.transit = append(c.transit, segment{c.free.Add(delay), part})
		if len(c.transit) == 1 {
			time.AfterFunc(time.Until(c.transit[0].due), c.deliver)
		}
	}
	return len(b), nil
}

func (s slowness) segmentSize(size int) int {
	if s.bytesPerSecond == 0 {
		return size
	}
	return min(size, segmentBytes)
}

// deliver writes the first segment, and sets the timer for the next.
func (c *slowConn) deliver() {
	c.mu.Lock()
	first := c.transit[0]
	c.mu.Unlock()
	_, err := c.Conn.Write(first.data)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.transit = c.transit[1:]
	if err != nil {
		c.transit = nil
		_ = c.Conn.Close() // the reader reports it
	}
	if len(c.transit) > 0 {
		time.AfterFunc(time.Until(c.transit[0].due), c.deliver)
	}
}

// Read takes data from the socket no faster than the bandwidth allows.
func (c *slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:c.segmentSize(len(b))])
	time.Sleep(c.transfer(n))
	return n, err
}
