package broker

import (
	"net"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker/poll"
)

// codeAbandoned counts a CONNECT that was dropped because its client had given up.
var codeAbandoned = packets.Code{Code: packets.ErrServerBusy.Code, Reason: "the client closed the connection while it waited"}

// abandoned reports whether a client that waits for its CONNACK has closed the connection. A client that has sent further
// packets is still served: some publish and close without waiting for any response.
func (c *conn) abandoned() bool {
	nc, ok := c.tcp()
	if !ok || !poll.Ended(nc) {
		return false
	}
	if len(c.partial) == 0 {
		first := make([]byte, 512)
		n, _ := c.Conn.Read(first) // does not block after the end, and the next read repeats an error
		c.partial = first[:n]
	}
	return len(c.partial) == 0
}

// tcp returns the socket below all layers.
func (c *conn) tcp() (*net.TCPConn, bool) {
	if p := lowest(c.Conn); p != nil {
		return p.TCPConn, true
	}
	nc, ok := c.Conn.(*net.TCPConn)
	return nc, ok
}
