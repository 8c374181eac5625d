package local

import (
	"cmp"
	"errors"
	"slices"

	"github.com/mochi-mqtt/server/v2/packets"
)

const (
	// queuedBytesMax limits the messages that wait for subscribers. A message counts once, however many it has.
	queuedBytesMax = 1 << 20
	// sessionBytesMax holds all retained messages.
	sessionBytesMax = 768 << 10
	// sendWindow limits the unacknowledged messages to a client.
	sendWindow = 256
)

// enqueue never blocks: it drops the oldest messages of the session that is furthest behind. The caller holds mu, as for
// all methods of broker in this file.
func (b *broker) enqueue(s *clientSession, d *delivery) {
	if s.conn == nil && d.qos == 0 {
		return
	}
	if d.refs++; d.refs == 1 {
		b.queuedBytes += d.cost()
	}
	b.queuedBytes += deliveryOverhead
	s.bytes += d.cost() + deliveryOverhead
	s.queue = append(s.queue, d)
	for s.bytes > sessionBytesMax {
		b.dropOldest(s)
	}
	for b.queuedBytes > queuedBytesMax {
		slowest := s
		for _, other := range b.sessions {
			if other.bytes > slowest.bytes {
				slowest = other
			}
		}
		b.dropOldest(slowest)
	}
	b.startDelivery(s.conn)
}

// dropOldest frees one message. If that has been sent, it is lost only if the connection fails.
func (b *broker) dropOldest(s *clientSession) {
	unsettled := func(d *delivery) bool { return d.message != nil }
	if i := slices.IndexFunc(s.inflight, unsettled); i >= 0 {
		b.free(s, s.inflight[i])
		return
	}
	i := slices.IndexFunc(s.queue, unsettled) // after any PUBREL that is due
	d := s.queue[i]
	copy(s.queue[1:], s.queue[:i])
	shift(&s.queue)
	b.faults.report(faultDropped, "client", s.client.ID, "topic", d.Topic, "err", "the subscriber is offline or too slow")
	b.settle(s, d, false)
}

func (b *broker) free(s *clientSession, d *delivery) {
	if d.message == nil {
		return
	}
	if d.refs--; d.refs == 0 {
		b.queuedBytes -= d.cost()
	}
	b.queuedBytes -= deliveryOverhead
	s.bytes -= d.cost() + deliveryOverhead
	d.message = nil
}

// settle ends a delivery. Further calls have no effect.
func (b *broker) settle(s *clientSession, d *delivery, delivered bool) {
	if b.free(s, d); d.done != nil {
		d.done(delivered)
		d.done = nil
	}
}

// requeue prepares the unacknowledged messages for the next connection. Commands return to the cluster instead.
func (b *broker) requeue(s *clientSession) {
	s.queue = slices.DeleteFunc(append(s.inflight, s.queue...), func(d *delivery) bool {
		if d.done != nil || d.qos == 0 {
			b.settle(s, d, false)
		} else if d.message == nil && !d.released {
			b.faults.report(faultDropped, "client", s.client.ID, "err", "the subscriber disconnected while it was too far behind")
		}
		return d.message == nil && !d.released
	})
	s.inflight = nil
}

func (b *broker) startDelivery(c *conn) {
	if c != nil && !c.delivering && c.canSend() {
		c.delivering = true
		b.running.Go(c.deliver)
	}
}

func (c *conn) canSend() bool {
	window := min(cmp.Or(int(c.client.Properties.Props.ReceiveMaximum), sendWindow), sendWindow)
	s := c.session
	return c.ready && len(s.queue) > 0 && (len(s.inflight) < window || s.queue[0].qos == 0)
}

func (c *conn) resumeDelivery() {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	c.ready = !c.ending
	c.b.startDelivery(c)
}

// deliver writes the queue to the connection until it is empty or the window is full.
func (c *conn) deliver() {
	b, s := c.b, c.session
	b.mu.Lock()
	defer b.mu.Unlock()
	for c.canSend() {
		d := shift(&s.queue)
		dup := d.packetID != 0
		if !dup && d.expired() {
			b.settle(s, d, false)
			continue
		}
		s.track(d)
		pk := d.packet(dup)
		if d.qos == 0 {
			b.free(s, d)
		}
		b.mu.Unlock()
		err := c.send(&pk)
		b.mu.Lock()
		tooLarge := errors.Is(err, packets.ErrPacketTooLarge)
		if tooLarge {
			b.faults.report(faultDropped, "client", c.client.ID, "topic", pk.TopicName, "err", "the message exceeds the client's maximum packet size")
		}
		if i := slices.Index(s.inflight, d); i >= 0 && tooLarge {
			s.inflight = slices.Delete(s.inflight, i, i+1)
			b.settle(s, d, false)
		} else if d.qos == 0 {
			b.settle(s, d, err == nil)
		}
	}
	c.delivering = false
}

// track records a delivery that is about to be written, and assigns its packet ID.
func (s *clientSession) track(d *delivery) {
	if d.qos == 0 {
		return
	}
	for d.packetID == 0 {
		if s.packetID++; s.find(s.packetID) < 0 {
			d.packetID = s.packetID
		}
	}
	s.inflight = append(s.inflight, d)
}

func (s *clientSession) find(id uint16) int {
	return slices.IndexFunc(s.inflight, func(d *delivery) bool { return d.packetID == id })
}

// acknowledged handles PUBACK, PUBREC and PUBCOMP.
func (c *conn) acknowledged(kind byte, id uint16, reason byte) {
	b, s := c.b, c.session
	release := kind == packets.Pubrec && reason < packets.ErrUnspecifiedError.Code
	b.mu.Lock()
	if i := s.find(id); i >= 0 {
		d := s.inflight[i]
		b.settle(s, d, true)
		if d.released = release; !release {
			s.inflight = slices.Delete(s.inflight, i, i+1)
			b.startDelivery(c)
		}
	}
	b.mu.Unlock()
	if release {
		c.acknowledge(packets.Pubrel, id, packets.CodeSuccess)
	}
}
