package broker

import (
	"cmp"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

func (t *sessions) gate(id string) *sync.Mutex {
	return &t.gates[xxhash.Sum64String(id)%uint64(len(t.gates))]
}

func (c *conn) lockGate() {
	if !c.gated {
		c.b.sessions.gate(c.client).Lock()
		c.gated = true
	}
}

func (c *conn) unlockGate() {
	if c.gated {
		c.gated = false
		c.b.sessions.gate(c.client).Unlock()
	}
}

// errNotDurable says that a will did not become durable and is to be sent again.
var errNotDurable = errors.New("the will is not durable yet")

// Will implements pubsub.Local: a will that was allowed at CONNECT is published, on
// a telemetry topic through the ingest path like any publish.
func (b *Broker) Will(w session.Will, done func(error)) {
	m, author := cutAuthor(w.Message)
	as := b.ingestTopic(m.Topic)
	name := cmp.Or(as, m.Topic)
	topic, bad := telemetry.ParseTopic(name), unacceptable(name)
	pub := &telemetry.Publish{Client: w.Client, Topic: name, Payload: m.Payload, Received: clock.Micros(time.Now()), QoS: m.QoS,
		Number: w.ID, Dup: true, // its shard may have it from an earlier attempt
		Quarantine: bad, Shared: true}
	if topic.Kind == telemetry.TopicDevice {
		pub.Device = topic.ID
	}
	foreign := false
	if bad == "" && (topic.Kind == telemetry.TopicOther || author != nil || b.cfg.Authorizer == nil) {
		var err error
		if foreign, err = b.mapAuthorizedWill(pub, author); err != nil {
			done(errors.Join(errNotDurable, err))
			return
		}
	}
	if topic.Nested() && bad == "" && !foreign && len(m.Payload) > 0 {
		pub.Quarantine, foreign = mqttingest.CodeBadDevice.Reason, true
	}
	if as != "" && bad == "" && !foreign && topic.Custom() {
		pub.Quarantine, foreign = noMapping+as, true
	}
	if bad == "" && !foreign && (topic.Custom() || m.Retain && len(m.Payload) == 0) {
		b.offerWill(pub, nil)
		b.cluster.Publish(m, session.Key{}, done)
		return
	}
	b.storeWill(pub, foreign, func() { b.cluster.Publish(m, session.Key{}, done) }, done)
}

// storeWill calls share once a will with telemetry is stored, or else done. Nobody is there to be told of a
// refusal, so the will is retried or quarantined.
func (b *Broker) storeWill(pub *telemetry.Publish, foreign bool, share func(), done func(error)) {
	size := pub.Cost()
	b.budget.used.Add(size) // not bounded by the budget, but by one will per session
	b.inFlight.Add(1)
	b.ingest.Publish(pub, func(r telemetry.Result) {
		b.inFlight.Add(-1)
		b.budget.give(size, false)
		b.offerWill(pub, &r)
		what, _, outcome := judged(&r, foreign)
		b.metrics.publishes[pub.QoS][outcome].Inc()
		switch {
		case what == answerSuccess:
			share()
		case what == answerNever, r.Refusal == telemetry.RefusalQuota:
			done(errNotDurable)
		case r.Refused > 0 && r.Reason != "" && pub.Quarantine == "":
			if pub.Quarantine = r.Reason; pub.Source != nil {
				pub.Payload, pub.Source = pub.Source, nil
			}
			b.storeWill(pub, foreign, share, done)
		default:
			done(nil) // it is in quarantine
		}
	})
}

// ingestTopic is the topic that a reserved one carries telemetry for, as with basic ingest; otherwise "".
func (b *Broker) ingestTopic(topic string) (as string) {
	if strings.HasPrefix(topic, "$") && b.cfg.Reserved != nil {
		as, _ = b.cfg.Reserved.Topic(topic)
	}
	return as
}

// unacceptable says what is wrong with the topic of a will. A client of MQTT 3.1.1 could not be told,
// and would never get in: its will goes to quarantine when it is due.
func unacceptable(topic string) string {
	switch parsed := telemetry.ParseTopic(topic); {
	case parsed.Kind == telemetry.TopicInvalid && !parsed.Nested():
		return mqttingest.CodeBadDevice.Reason
	case !mqttingest.ValidTopic(topic):
		return mqttingest.CodeBadTopic.Reason
	}
	return ""
}

// willOf takes the will off a CONNECT, and says why it is not acceptable.
func (b *Broker) willOf(c *conn, pk *packets.Packet) packets.Code {
	p := &pk.Connect
	if !p.WillFlag {
		if p.WillQos != 0 || p.WillRetain {
			return packets.ErrProtocolViolation
		}
		return packets.CodeSuccess
	}
	switch {
	case p.WillQos > 2, p.WillTopic == "":
		return packets.ErrProtocolViolation
	case p.WillTopic[0] == '$' && !strings.ContainsAny(p.WillTopic, "+#") && b.ingestTopic(p.WillTopic) == "":
		return packets.CodeSuccess // it would go nowhere, as a publish there; bridges have one by default
	case strings.ContainsAny(p.WillTopic, "+#"), c.version == 5 && unacceptable(p.WillTopic) != "":
		return packets.ErrTopicNameInvalid
	case len(p.WillPayload) > b.cfg.PayloadBytesMax:
		return packets.ErrPacketTooLarge
	}
	author, ok := c.authorizeWill(p)
	if !ok {
		return codeNoWill
	}
	c.will = &session.Message{Topic: p.WillTopic, Payload: p.WillPayload, Origin: c.client, QoS: p.WillQos, Retain: p.WillRetain && p.WillTopic[0] != '$',
		Expires: int64(p.WillProperties.MessageExpiryInterval) * 1_000_000, Props: propsOf(&p.WillProperties)} // expires so long after it is sent
	c.will.Props = author.prependTo(c.will.Props)
	c.willDelay = p.WillProperties.WillDelayInterval
	return packets.CodeSuccess
}

// Recheck implements pubsub.Local.
func (b *Broker) Recheck(id telemetry.ShardID) {
	b.sessions.giveUp(func(client string) bool { return b.cluster.ShardOf(client) == id })
	b.rechecks.request(b, map[telemetry.ShardID]bool{id: true})
}

// reattach tells the shards which of their clients are still connected here.
func (b *Broker) reattach(shards map[telemetry.ShardID]bool) {
	for s := range b.sessions.all() {
		if !shards[b.cluster.ShardOf(s.id)] {
			continue
		}
		gate := b.sessions.gate(s.id)
		gate.Lock() // an attach that followed the disconnect would revive the session
		if ref := s.reference(); ref.Epoch > 0 && b.sessions.get(s.id) == s {
			b.cluster.Attach(ref)
		}
		gate.Unlock()
	}
}

// connectCode is the answer to a CONNECT that the shard did not take.
func (b *Broker) connectCode(c *conn, err error) packets.Code {
	switch {
	case errors.Is(err, session.ErrUnproven):
		return codeUnproven
	case errors.Is(err, session.ErrBarred):
		return codeBarred
	case errors.Is(err, session.ErrIdentity):
		return packets.ErrNotAuthorized
	case errors.Is(err, session.ErrNoMemory):
		return codeNoMemory
	case errors.Is(err, session.ErrFull):
		return packets.ErrQuotaExceeded
	case errors.Is(err, session.ErrElsewhere):
		return codeElsewhere
	case errors.Is(err, session.ErrFenced) && c.early:
		return packets.ErrSessionTakenOver
	case errors.Is(err, session.ErrFenced):
		return codeOvertaken
	default:
		b.log.Debug("timeout acquiring session", "client", c.client, "err", err)
		return codeNoLeader
	}
}
