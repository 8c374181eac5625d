package broker

import (
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker/restraint"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// publish is one PUBLISH of a client. It passes these steps from the socket to its acknowledgement:
//
//  1. handlePublish validates and classifies it, in the reader.
//  2. enqueue admits it, or leaves that to the pump.
//  3. submit and dispatch start its commit, and done takes the result.
//  4. The pump calls routeCommitted, which delivers it to subscribers.
//  5. The pump calls answerLocked, and writes the PUBACK or PUBREC.
type publish struct {
	telemetry.Publish // the ingest path owns the payload until it reports

	conn     *conn
	next     *publish
	receipt  *session.Receipt  // the number of a persistent publish
	at       time.Time         // of receipt; Received is the same instant on the cluster's clock
	delivery *session.Message  // the message for subscribers; nil while it has only a topic and a payload
	charge   *restraint.Charge // nil unless a rate limit may apply
	result   telemetry.Result
	overdue  time.Duration // from receipt to commit if that exceeds the commit deadline, and otherwise 0
	bytes    int64
	state    publishState
	refusal  packets.Code // set if the broker itself refuses it

	answerOnly  bool // it needs no commit, because it is refused or repeated
	forwardOnly bool // it is for subscribers or a handler, and is no telemetry
	repeated    bool // its PUBREC has been sent before
	orphaned    bool // its connection has abandoned it, so its result is only counted
	hasBudget   bool // it is waiting, but already has its share of the byte budget
	custom      bool // it is telemetry on a custom topic, see Mapper
	mustDeliver bool // subscribers get it even if it cannot be stored, as they would without a mapping
	unheard     bool // it is quarantined because it has neither a mapping nor a subscriber
	atEdge      bool // an edge agent has mapped it, and sends the readings separately
	request     bool // it is for Reserved
	deferred    bool // see Request.Defer
	quiet       bool // its latency shows the effect of busy connections, see yielding
}

type publishState uint8

const (
	publishWaiting   publishState = iota
	publishSubmitted              // it is active, without a result
	publishCommitted              // its result is known, which may be a refusal
	publishRouting                // it is on its way to subscribers, or being released by its shard
	publishRouted                 // it can be acknowledged
)

// handlePublish takes one PUBLISH. It validates, resolves the topic alias, and puts
// the publish into the connection's order of answers. It blocks only when the
// connection has more waiting than its allowance.
func (c *conn) handlePublish(pk *packets.Packet) verdict {
	if code := pk.PublishValidate(c.b.cfg.TopicAliasMax); code != packets.CodeSuccess {
		return c.reject(code)
	}
	if code := c.resolveAlias(pk); code != packets.CodeSuccess {
		return c.reject(code)
	}
	now := time.Now()
	p := &publish{conn: c, at: now, bytes: int64(len(pk.Payload)) + publishOverhead}
	p.Publish = telemetry.Publish{Client: c.client, Topic: pk.TopicName, Payload: pk.Payload, Received: clock.Micros(now),
		PacketID: pk.PacketID, QoS: pk.FixedHeader.Qos, Dup: pk.FixedHeader.Dup}
	p.atEdge = c.takeMappedMark(&pk.Properties)
	if pk.FixedHeader.Retain || c.version == 5 && carries(&pk.Properties) {
		p.delivery = p.message()
		p.delivery.Retain = pk.FixedHeader.Retain
		p.delivery.Expires, p.delivery.Props = expiryOf(&pk.Properties, now), propsOf(&pk.Properties)
		p.TraceParent = traceParent(pk)
	}
	p.Token = p.QoS > 0 && c.problemInfo && wantsToken(pk)
	p.Bridged = c.noteBridged(pk, now)
	c.classify(p)
	if p.refusal.Code == 0 && !(p.isPersistent() && c.session.knows(p.PacketID)) { // a publish that may already be stored is not refused
		c.throttle(p)
	}
	return c.enqueue(p)
}

// message is what subscribers get of p. Most publishes have none, so it is not part
// of every publish in flight.
func (p *publish) message() *session.Message {
	if p.delivery != nil {
		return p.delivery
	}
	return &session.Message{Topic: p.Topic, Payload: p.Payload, QoS: p.QoS, Origin: p.Client}
}

// urgent reports whether p passes before bulk; telemetry, which is nearly everything,
// is told without a look at its topic.
func (p *publish) urgent() bool { return p.forwardOnly && session.Urgent(p.Topic) }

func (p *publish) retain() bool { return p.delivery != nil && p.delivery.Retain }

const publishOverhead = telemetry.PublishOverhead

func (c *conn) resolveAlias(pk *packets.Packet) packets.Code {
	alias := pk.Properties.TopicAlias
	if alias == 0 {
		return packets.CodeSuccess
	}
	if pk.TopicName == "" {
		if known := c.reader.aliases; known == nil || int(alias) >= len(*known) || (*known)[alias] == "" {
			return packets.ErrProtocolViolationNoTopic
		}
		pk.TopicName = (*c.reader.aliases)[alias]
		return packets.CodeSuccess
	}
	if c.reader.aliases == nil {
		c.reader.aliases = new(make([]string, int(c.b.cfg.TopicAliasMax)+1))
	}
	(*c.reader.aliases)[alias] = string([]byte(pk.TopicName)) // a copy: the packet's string pins its payload
	return packets.CodeSuccess
}
