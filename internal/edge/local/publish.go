package local

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/edge/relay"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/telemetry"
)

// quarantineBytesMax of an oversized payload are kept. A replay would need all of it, and the uplink may be metered.
const quarantineBytesMax = 4 << 10

var codeReserved = withReason(packets.ErrTopicNameInvalid, "clients of the agent cannot publish to this reserved topic")

// publish is a PUBLISH, a PUBREL or a will, from its receipt to its acknowledgement.
type publish struct {
	*message
	packetID uint16
	dup      bool
	oversize bool
	will     bool
	release  bool
	reserved reservation
	bridged  *telemetry.Bridged

	transmission telemetry.Transmission

	result    chan telemetry.Result // nil unless it went to Intake.Publish
	refusal   packets.Code
	mapped    bool // the client did not declare it to be telemetry, so an unreadable payload is not its fault
	owed      bool // subscribers get it even if it is quarantined, as they would without a mapping
	forwarded bool
	failed    bool // it may not be stored
	repeated  bool // a QoS 2 publish that has been handled
}

// ingestTopic is the topic without the prefix of basic ingest.
func (p *publish) ingestTopic() string { return cmp.Or(mqttingest.BasicIngest(p.Topic), p.Topic) }

var processStart = time.Now()

// uptimeMicros orders connections and publishes. The wall clock of a gateway can jump.
func uptimeMicros() int64 { return time.Since(processStart).Microseconds() }

func (c *conn) receive(pk *packets.Packet) {
	m := newMessage(pk.TopicName, pk.Payload, &pk.Properties)
	m.qos, m.Retain, m.origin = pk.FixedHeader.Qos, pk.FixedHeader.Retain, c.client.ID
	p := &publish{message: m, packetID: pk.PacketID, dup: pk.FixedHeader.Dup, reserved: c.reserved, bridged: c.noteBridged(pk),
		oversize: c.excess > 0 || len(pk.Payload) > payloadBytesMax}
	if m.qos > 0 {
		p.transmission = c.tracker.Next(p.packetID, p.dup, uptimeMicros(), int(c.pending.Load()))
	}
	c.enqueue(p)
	c.reserved = reservation{}
}

func (c *conn) enqueue(p *publish) {
	p.created = time.Now()
	c.pending.Add(1)
	c.enqueued.Add(1)
	c.submits.push(p)
}

// checkTopic returns the refusal of any publish to a topic, or the zero Code.
func checkTopic(r rights, topic string) packets.Code {
	as := cmp.Or(mqttingest.BasicIngest(topic), topic)
	switch parsed := telemetry.ParseTopic(as); {
	case parsed.Kind == telemetry.TopicInvalid && !parsed.Nested():
		return mqttingest.CodeBadDevice
	case !mqttingest.ValidSize(topic):
		return mqttingest.CodeBadTopic
	case topic == "" || strings.ContainsAny(topic, "+#"):
		return packets.ErrTopicNameInvalid
	case as[0] == '$' && !relay.IsRequest(as):
		return codeReserved
	}
	if denial := r.publishDenial(as); denial != "" {
		return withReason(packets.ErrNotAuthorized, denial)
	}
	return packets.Code{}
}

// submit starts to store a publish. It does not wait for the sync of telemetry, which the following publishes share.
func (c *conn) submit(ctx context.Context, p *publish) {
	defer c.answers.push(p)
	defer c.submitted.Add(1)
	c.awaitPrevious()
	if p.release {
		c.submitRelease(p)
		return
	}
	c.awaitOriginals(ctx, p)
	if p.repeated = p.qos == 2 && !p.will && c.markReceived(p.packetID, true); p.repeated {
		return
	}
	r := c.b.auth.rights(c.session.user)
	code := checkTopic(r, p.Topic)
	if telemetry.ParseTopic(p.ingestTopic()).Nested() && !c.b.servesNested(p) {
		code = mqttingest.CodeBadDevice
	}
	if code.Code == 0 && p.oversize {
		code = mqttingest.CodeTooLarge
	}
	if code.Code != 0 {
		c.decline(ctx, p, code)
	} else if t := c.telemetryOf(p); c.prepare(p, t) {
		t.May = r.actsFor
		c.storeUnlessReplayed(ctx, p, t)
		if p.owed && r.forwards(p.Topic) {
			c.forward(ctx, p)
		}
	} else if p.Topic[0] == '$' || r.forwards(p.Topic) {
		c.forward(ctx, p)
	}
}

func (c *conn) telemetryOf(p *publish) *telemetry.Publish {
	t := &telemetry.Publish{Client: p.origin, Topic: p.ingestTopic(), Payload: p.Payload, Received: c.b.intake.Now(), PacketID: p.packetID, QoS: p.qos, Dup: p.dup}
	t.Transmission = p.transmission
	if topic := telemetry.ParseTopic(t.Topic); topic.Kind == telemetry.TopicDevice {
		t.Device = topic.ID
	}
	// Without a session, some clients repeat a PUBLISH even after its PUBREL.
	if p.qos == 2 && !p.will && c.durable {
		t.Number = 1 // Intake.Release separates it from the next publish with this packet ID
	}
	return t
}

// prepare applies the mappings, and reports whether t is telemetry.
func (c *conn) prepare(p *publish, t *telemetry.Publish) bool {
	basicIngest := t.Topic != p.Topic
	switch {
	case t.Topic[0] == '$' || p.Retain && len(p.Payload) == 0 && !basicIngest:
		return false
	case !telemetry.ParseTopic(t.Topic).Custom():
		p.mapped = c.b.mapper.MapsDeviceTopics() && c.b.mapper.Map(t, c.username())
		return true
	}
	if p.mapped = c.b.mapper.Map(t, c.username()); !p.mapped && basicIngest {
		t.Quarantine, p.mapped = mqttingest.NoMapping+t.Topic, true
	} else if telemetry.ParseTopic(t.Topic).Nested() && !c.b.mapper.Covers(t.Topic) {
		t.Quarantine, p.mapped = mqttingest.CodeBadDevice.Reason, true
	}
	p.owed = p.mapped && !basicIngest
	return p.mapped
}

// servesNested reports whether a mapping or a subscriber can use a publish on a topic such as devices/SITE/ID/telemetry.
func (b *broker) servesNested(p *publish) bool {
	return b.mapper.Covers(p.ingestTopic()) || b.hasAudience(p)
}

// hasAudience reports whether a present or future subscriber would get p, here or in the cluster.
func (b *broker) hasAudience(p *publish) bool {
	return p.Retain || b.auth.policy.Load().forwards(p.Topic) || b.hasSubscribers(p.message)
}

func (b *broker) hasSubscribers(m *message) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.subscribers(m)) > 0
}

func (c *conn) username() string {
	return cmp.Or(c.session.user.name, string(c.client.Properties.Username))
}

func (c *conn) store(ctx context.Context, p *publish, t *telemetry.Publish) {
	result := make(chan telemetry.Result, 1)
	p.result = result
	c.b.intake.Publish(ctx, t, func(r telemetry.Result) { result <- r })
}

// decline refuses a publish permanently. MQTT 3.1.1 has no negative acknowledgement, and a disconnected client would send
// it again forever. As in the cluster, it is quarantined and acknowledged, except for a denied one that is not telemetry.
func (c *conn) decline(ctx context.Context, p *publish, code packets.Code) {
	p.refusal, p.result = code, nil
	p.owed = p.owed && c.b.hasAudience(p)
	if !p.will && !p.owed && (p.qos == 0 || c.version == 5) || code == codeReserved {
		return
	}
	t := c.telemetryOf(p)
	if p.oversize {
		t.Payload = t.Payload[:min(len(t.Payload), quarantineBytesMax)]
	}
	if topic := telemetry.ParseTopic(t.Topic); topic.Custom() {
		var mapped bool
		t.Device, mapped = c.b.mapper.Peek(t, c.username())
		if !mapped && !topic.Nested() && t.Topic == p.Topic && code.Code == packets.ErrNotAuthorized.Code {
			return
		}
	}
	if !c.b.auth.policy.Load().hasDevice(t.Device) {
		t.Device = "" // the cluster would refuse it
	}
	t.Quarantine = code.Reason
	c.store(ctx, p, t)
}

// markReceived records whether a QoS 2 publish awaits its PUBREL, and returns the previous state.
func (c *conn) markReceived(id uint16, received bool) bool {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	previous := c.session.received[id]
	if delete(c.session.received, id); received {
		c.session.received[id] = true
	}
	return previous
}
