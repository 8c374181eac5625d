package broker

import "github.com/sluice-iot/sluice/internal/protocol/resend"

// trackLocked gives a publish of QoS 1 or 2 its position in the connection, which distinguishes a resend from an equal
// new message.
func (c *conn) trackLocked(p *publish) {
	if c.tracker == nil {
		c.tracker = resend.NewTracker(c.opened)
	}
	p.Transmission = c.tracker.Next(p.PacketID, p.Dup, p.Received, c.quota)
}
