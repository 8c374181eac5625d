package broker

import (
	"github.com/sluice-iot/sluice/internal/protocol/resend"
)

// trackLocked gives a publish of QoS 1 or 2 its position in the connection, which distinguishes a resend from an equal
// new message.
func (c *conn) trackLocked(p *publish) {
	if c.in.tracker == nil {
		c.in.tracker = resend.NewTracker(c.opened)
	}
	earlier := int(c.ids.unanswered) - 1 // p is already counted
	p.Transmission = c.in.tracker.Next(p.PacketID, p.Dup, p.Received, earlier)
}

// reportDisconnect follows a DISCONNECT. A client that leaves with an error or before an acknowledgement may resend.
func (c *conn) reportDisconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.goodbye && !c.life.isClosing() && c.ids.unanswered == 0 && c.in.tracker != nil && c.in.tracker.Shards != 0 {
		c.b.ingest.Disconnected(c.client, c.in.tracker.Latest(), c.in.tracker.Shards)
	}
}
