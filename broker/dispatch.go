package broker

import (
	"errors"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// submit starts the commit of an active publish. A persistent publish first gets a number from the shard of its session, because
// its client may resend it through another node without the DUP flag.
func (b *Broker) submit(p *publish) {
	b.inFlight.Add(1)
	if !p.forwardOnly {
		b.accepted.Add(1)
	}
	if p.QoS > 0 {
		p.Sender = p.conn
	}
	if !p.isPersistent() {
		b.dispatch(p)
		return
	}
	c := p.conn
	p.Dup = c.session.numbered(p.PacketID)
	b.cluster.Number(c.ref, p.PacketID, p.Topic, func(r session.Receipt, err error) {
		if err != nil {
			p.forwarded(err)
			return
		}
		p.receipt, p.Number = &r, r.Number
		if r.Delivered && !p.forwardOnly { // PUBREC was lost
			p.done(telemetry.Result{Duplicate: 1})
			return
		}
		b.dispatch(p)
	})
}

// isPersistent reports whether the exchange of p outlives its connection. The shard of the session knows it until PUBREL.
func (p *publish) isPersistent() bool { return p.QoS == 2 && p.conn.session.durable }

// dispatch sends p to the handler of a reserved topic, to subscribers or to ingestion. Each of them ends with a call of p.done.
func (b *Broker) dispatch(p *publish) {
	if p.request {
		b.request(p)
	} else if p.forwardOnly {
		p.delivery = p.message() // reports afterwards whether it had a subscriber
		p.delivery.Tell = p.conn.version == 5
		p.delivery.Refusable = p.QoS > 0
		p.delivery.AlwaysAcknowledged = p.conn.version < 5
		b.sendToSubscribers(p, p.forwarded)
	} else {
		p.Shared = p.Device == "" && p.QoS > 0 && (p.conn.version < 5 || p.mustDeliver && b.cluster.Wanted())
		b.ingest.Publish(&p.Publish, p.done)
	}
}

// sendToSubscribers publishes p in the cluster. A numbered publish is delivered only once.
func (b *Broker) sendToSubscribers(p *publish, done func(error)) {
	m := p.message()
	m.From = p.conn.sender
	if p.receipt == nil {
		m.InRound = p.result.InRound
		b.cluster.Publish(m, session.Key{}, done)
	} else {
		b.cluster.PublishOnce(p.conn.ref, p.PacketID, *p.receipt, m, done)
	}
}

// forwarded takes the outcome of a forwardOnly publish, or the error of a publish that got no number.
func (p *publish) forwarded(err error) {
	switch {
	case err == nil:
		p.traceUnread(p.message())
		p.done(telemetry.Result{Applied: 1})
	case errors.Is(err, session.ErrFull):
		p.done(telemetry.Result{Refused: 1, Reason: fullCode(err).Reason})
	default:
		p.done(telemetry.Result{Unknown: 1, Reason: err.Error()})
	}
}

// done takes the result of the commit, and starts the pump if p is next. It may be called from any goroutine, and never blocks.
func (p *publish) done(r telemetry.Result) {
	if p.quarantineRefused(&r) {
		return
	}
	c := p.conn
	c.mu.Lock()
	if p.state != publishSubmitted {
		c.mu.Unlock()
		c.b.log.Error("a publish was reported twice", "client", c.client, "topic", p.Topic)
		return
	}
	if r.Refusal == telemetry.RefusalQuota && p.Dup && p.isPersistent() { // it may have been stored the first time
		r = telemetry.Result{Unknown: 1, Reason: r.Reason}
	}
	p.state = publishCommitted
	p.result = r
	p.account(&p.result)
	if c.in.tracker != nil {
		c.in.tracker.Shards |= r.PacketShards
	}
	if p.forwardOnly {
		c.in.forwardedBytes -= p.bytes
	} else {
		c.b.committed(p)
		c.answeredLocked(p)
	}
	if !p.orphaned && c.in.unrouted == p || p.forwardOnly && c.in.waiting.n > 0 {
		c.startPumpLocked()
	}
	c.mu.Unlock()
	c.b.inFlight.Add(-1)
	c.b.budget.give(p.bytes, !p.forwardOnly)
}

// needsRouting reports whether committed telemetry must reach subscribers, the retained messages or the shard of its session.
func (p *publish) needsRouting() bool {
	if p.answerOnly || p.forwardOnly || !p.retain() && !p.isPersistent() && !p.conn.b.cluster.Wanted() {
		return false
	}
	what, _, _ := judged(&p.result, p.custom)
	return what == answerSuccess || p.mustDeliver && p.QoS == 0 // nobody sends QoS 0 again
}

// needsRelease reports whether a negative PUBREC ends the exchange of p, which its shard may know from an earlier connection.
func (p *publish) needsRelease() bool {
	if !p.isPersistent() || p.conn.version < 5 {
		return false
	}
	what, _, _ := p.outcome()
	return what == answerCode
}

// routeCommitted does the work between the commit of p and its acknowledgement, and ends with finishRouting. A client may reuse the
// packet ID of a refused publish at once, so the shard forgets it first.
func (b *Broker) routeCommitted(p *publish) {
	c := p.conn
	switch {
	case !p.needsRelease():
		b.sendToSubscribers(p, p.routed)
	case c.session.received(p.PacketID):
		b.cluster.Forget(c.ref, p.PacketID, p.finishRouting)
	default:
		p.finishRouting(nil)
	}
}

// routed takes the outcome of sending committed telemetry to its subscribers.
func (p *publish) routed(err error) {
	if c := p.conn; err != nil { // delivery is uncertain, so the client has to resend
		c.b.log.Debug("telemetry not delivered to all subscribers", "client", c.client, "topic", p.Topic, "err", err)
		c.b.metrics.dropped.WithLabelValues("not_routed").Inc()
	}
	p.finishRouting(err)
}

// finishRouting lets p be acknowledged in its turn. After an error with an uncertain outcome, it is never acknowledged.
func (p *publish) finishRouting(err error) {
	c := p.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	p.state = publishRouted
	if err != nil && !errors.Is(err, session.ErrFull) {
		p.result = telemetry.Result{Unknown: 1, Reason: err.Error()}
		p.refusal, p.answerOnly = packets.Code{}, false
	}
	if !p.orphaned && c.in.active.first == p {
		c.startPumpLocked()
	}
}
