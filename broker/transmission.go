package broker

import (
	"github.com/sluice-iot/sluice/internal/protocol/resend"
	"github.com/sluice-iot/sluice/telemetry"
)

// DisconnectReporter is an Ingest that learns when a client has all its acknowledgements, and so will resend nothing.
type DisconnectReporter interface {
	// Disconnected must neither block nor call the broker.
	Disconnected(client string, last telemetry.Transmission, shards telemetry.ShardMask)
}

// trackLocked gives a publish of QoS 1 or 2 its position in the connection, which distinguishes a resend from an equal
// new message.
func (c *conn) trackLocked(p *publish) {
	if c.tracker == nil {
		c.tracker = resend.NewTracker(c.opened)
	}
	p.Transmission = c.tracker.Next(p.PacketID, p.Dup, p.Received, c.quota)
}

// reportDisconnect follows a DISCONNECT. A client that leaves with an error or before an acknowledgement may resend.
func (c *conn) reportDisconnect() {
	reporter := c.b.cfg.Abilities.DisconnectReporter
	c.mu.Lock()
	defer c.mu.Unlock()
	if reporter != nil && c.goodbye && !c.closing && c.quota == 0 && c.tracker != nil && c.tracker.Shards != 0 {
		reporter.Disconnected(c.client, c.tracker.Latest(), c.tracker.Shards)
	}
}
