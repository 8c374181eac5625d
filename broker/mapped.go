package broker

import (
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/telemetry"
)

// Mapper makes telemetry of publishes on topics that have no meaning of their own.
type Mapper interface {
	// Map reports whether p is telemetry from now on: its Payload is an array as gateways publish it, Source
	// what it was, and Unread what could not be read of that, or Quarantine says why nothing could. It never
	// blocks.
	Map(p *telemetry.Publish, user string) bool
	// MapsDeviceTopics reports whether Map must be asked about publishes on devices/ID/telemetry. It never blocks.
	MapsDeviceTopics() bool
	// MapWill is Map for a will that is due. It may block; after an error the will is sent again.
	MapWill(p *telemetry.Publish) (bool, error)
	// Skips reports whether a publish that Map has not taken falls under a rule that expects events without telemetry. It never blocks.
	Skips(p *telemetry.Publish) bool
	// Peek reports whether Map would make telemetry of p, and the Device with which p can be replayed from
	// quarantine. It changes neither p nor the Mapper, and never blocks.
	Peek(p *telemetry.Publish, user string) (device string, ok bool)
	// Covers reports whether a rule matches the topic, even one that ignores it. It never blocks.
	Covers(topic string) bool
}

func (b *Broker) covers(topic string) bool {
	return b.cfg.Mapper != nil && b.cfg.Mapper.Covers(topic)
}

// servesNested reports whether a mapping or a subscriber can use a publish on a nested telemetry topic. Otherwise the
// publisher has probably put a slash into a device ID, and is told so.
func (b *Broker) servesNested(p *publish) bool {
	return p.atEdge || b.covers(p.Topic) || b.hasAudience(p)
}

// hasAudience reports whether a present or future subscriber would get p.
func (b *Broker) hasAudience(p *publish) bool {
	return p.retain() || b.cluster.Heard(p.Topic) || len(b.subs.match(p.message())) > 0
}

// overtakesLocked reports whether p, which needs no commit, would reach subscribers before an earlier publish on its topic.
func (c *conn) overtakesLocked(p *publish) bool {
	if !c.in.hasMapped {
		return false
	}
	for earlier := c.in.active.first; earlier != nil; earlier = earlier.next {
		if earlier.mustDeliver && earlier.Topic == p.Topic {
			return true
		}
	}
	return false
}

// peek reports whether p is telemetry, and the device that its topic or rule names.
func (c *conn) peek(p *publish) (device string, ok bool) {
	switch topic := telemetry.ParseTopic(p.Topic); {
	case topic.Kind == telemetry.TopicDevice:
		return topic.ID, true
	case topic.Kind == telemetry.TopicOther, topic.Nested() && c.b.covers(p.Topic):
	default:
		return "", true
	}
	if c.b.cfg.Mapper == nil {
		return "", false
	}
	return c.b.cfg.Mapper.Peek(&p.Publish, c.user)
}

// mapped asks the Mapper about p. Subscribers get p as it came.
func (c *conn) mapped(p *publish) bool {
	if c.b.cfg.Mapper == nil {
		return false
	}
	sent := p.Payload
	if !c.b.cfg.Mapper.Map(&p.Publish, c.user) {
		return false
	}
	mapped := p.Payload
	p.Payload = sent
	p.delivery, p.custom = p.message(), true
	p.Payload = mapped
	if p.Source != nil {
		p.bytes += int64(len(mapped)) // both are kept until p is answered, like the parts that could not be read
		for i := range p.Unread {
			p.bytes += int64(len(p.Unread[i].Payload))
		}
	}
	return true
}

// judged is judge for what may be foreign. Who publishes on a topic of his own has not said that it is
// telemetry, so what a rule could not read is stored, in quarantine, and no fault of his.
func judged(r *telemetry.Result, foreign bool) (answer, packets.Code, int) {
	what, code, outcome := judge(r)
	if foreign && outcome == outcomeQuarantined {
		return answerSuccess, packets.CodeSuccess, outcome
	}
	return what, code, outcome
}
