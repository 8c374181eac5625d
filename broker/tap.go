package broker

import (
	"github.com/sluice-iot/sluice/broker/tap"
	"github.com/sluice-iot/sluice/telemetry"
)

// event describes a publish that has its result or its refusal.
func (p *publish) event(r *telemetry.Result) tap.Event {
	e := tap.Ingested(&p.Publish, r)
	e.Retain = p.retain()
	if p.delivery != nil {
		e.Sent = p.delivery.Payload
	}
	switch {
	case p.refusal.Code != 0:
		e.Outcome = tap.Refused
		e.Reason = reasonOf(p.refusal)
	case p.repeated:
		e.Outcome = tap.Duplicate
	case p.forwardOnly && e.Outcome == tap.Readings:
		e.Outcome = tap.NoMapping
	}
	return e
}

// offer shows a publish to those who watch its topic.
func (p *publish) offer(r *telemetry.Result) {
	if watchers := p.conn.b.cfg.Tap; watchers.Active() {
		e := p.event(r)
		watchers.Offer(&e)
	}
}

// offerWill is offer for a will. r is nil if the will is no telemetry.
func (b *Broker) offerWill(p *telemetry.Publish, r *telemetry.Result) {
	e := tap.Event{Publish: p, Outcome: tap.NoMapping}
	if r != nil {
		e = tap.Ingested(p, r)
	}
	b.cfg.Tap.Offer(&e)
}
