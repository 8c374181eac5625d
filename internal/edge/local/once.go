package local

import (
	"context"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/stamp"
	"github.com/sluice-iot/sluice/telemetry"
)

// originalsPoll paces the wait of a retransmission for its original, which is rare and lasts only while the queue is full.
const originalsPoll = 20 * time.Millisecond

// receiveRelease queues a PUBREL among the publishes, because the next one may use its packet ID.
func (c *conn) receiveRelease(packetID uint16) {
	c.enqueue(&publish{message: &message{}, packetID: packetID, release: true, reserved: c.reserved})
	c.reserved = reservation{}
}

func (c *conn) submitRelease(p *publish) {
	c.markReceived(p.packetID, false)
	result := make(chan telemetry.Result, 1)
	p.result = result
	c.b.intake.Release(c.client.ID, p.packetID, func(r telemetry.Result) { result <- r })
}

// answerRelease sends PUBCOMP when not even a restart can make an equal publish count as a retransmission.
func (c *conn) answerRelease(ctx context.Context, p *publish) {
	select {
	case result := <-p.result:
		p.failed = result.Unknown > 0
	case <-ctx.Done():
		p.failed = true
	}
	c.conclude(p, packets.Pubcomp, packets.CodeSuccess)
}

// backlog is the number of packets that a connection had received at some time.
type backlog struct {
	conn     *conn
	enqueued uint64
}

func (b backlog) submitted() bool { return b.conn.submitted.Load() >= b.enqueued }

// noteOriginals finds the waiting publishes that a client without an ID may have sent before it reconnected. The caller
// holds broker.mu.
func (c *conn) noteOriginals() {
	if !stamp.IsAssigned(c.client.ID) {
		return
	}
	for id, other := range c.b.latest {
		if b := (backlog{other, other.enqueued.Load()}); !b.submitted() && stamp.IsAssigned(id) {
			c.originals = append(c.originals, b)
		}
	}
}

// awaitOriginals keeps a retransmission behind its original, which would otherwise count as a new message. Clients send
// their retransmissions first.
func (c *conn) awaitOriginals(ctx context.Context, p *publish) {
	for _, b := range c.originals {
		for p.dup && !b.submitted() {
			if !retry.Wait(ctx, originalsPoll) {
				return
			}
		}
	}
	c.originals = nil
}
