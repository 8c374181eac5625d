package broker

import (
	"net"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker/poll"
)

// codeAbandoned counts a CONNECT that was dropped because its client had given up.
var codeAbandoned = packets.Code{Code: packets.ErrServerBusy.Code, Reason: "the client closed the connection while it waited"}

// abandoned reports whether a client that waits for its CONNACK has closed the connection. A client that has sent further
// packets is still served: some publish and close without waiting for any response.
func (c *conn) abandoned() bool {
	if !c.peerClosed() {
		return false
	}
	if len(c.reader.partial) == 0 {
		first := make([]byte, 512)
		n, _ := c.Conn.Read(first) // does not block after the end, and the next read repeats an error
		c.reader.partial = first[:n]
	}
	return len(c.reader.partial) == 0
}

// inspectable is a carrier inside a process that can tell what the kernel tells of a socket.
type inspectable interface {
	PeerClosed() bool
	InputAge() time.Duration
}

// peerClosed reports whether the client has closed the connection, even if some of its packets are unread.
func (c *conn) peerClosed() bool {
	if nc, ok := c.tcp(); ok {
		return poll.Ended(nc)
	}
	nc, ok := c.Conn.(inspectable)
	return ok && nc.PeerClosed()
}

// inputAgeSlack is far above the kernel's resolution of a few milliseconds.
const inputAgeSlack = 50 * time.Millisecond

// wrapping is a connection on top of another one, such as TLS.
type wrapping interface{ NetConn() net.Conn }

// InputAge is at most the time for which the latest input of a connection has waited in its socket, as it does while the process
// is paused. It is 0 if that is unknown.
func InputAge(nc net.Conn) time.Duration {
	if p := lowest(nc); p != nil {
		nc = p.TCPConn
	}
	for {
		layer, ok := nc.(wrapping)
		if !ok {
			break
		}
		nc = layer.NetConn()
	}
	var age time.Duration
	switch socket := nc.(type) {
	case *net.TCPConn:
		age = poll.InputAge(socket)
	case inspectable:
		age = socket.InputAge()
	}
	return max(0, age-inputAgeSlack)
}

func (c *conn) inputAge() time.Duration { return InputAge(c.Conn) }

// tcp returns the socket below all layers.
func (c *conn) tcp() (*net.TCPConn, bool) {
	if p := lowest(c.Conn); p != nil {
		return p.TCPConn, true
	}
	nc, ok := c.Conn.(*net.TCPConn)
	return nc, ok
}
