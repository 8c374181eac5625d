package broker

import (
	"errors"
	"strings"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/device/session"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/internal/protocol/restraint"
	"github.com/sluice-iot/sluice/telemetry"
)

// publish is one PUBLISH of a client from its receipt to its answer.
type publish struct {
	telemetry.Publish // what the ingest path gets; the payload is its until it reports

	conn     *conn
	next     *publish
	receipt  *session.Receipt  // of QoS 2 from a durable session, once its shard has numbered it
	at       time.Time         // of receipt; Received is the same instant for the cluster
	special  *session.Message  // what local subscribers get, when it has more to it than topic and payload
	charge   *restraint.Charge // nil unless a rate limit may apply
	result   telemetry.Result
	bytes    int64
	state    publishState
	refusal  packets.Code // set on a publish that the broker itself refuses
	local    bool         // nothing to commit: refused, or answered before
	plain    bool         // not telemetry: for subscribers only
	again    bool         // a QoS 2 publish that was answered before: answer only
	orphaned bool         // the connection gave it up; its result is only counted
	paid     bool         // waits, and has its share of the bytes in flight
	foreign  bool         // telemetry by a rule of the operator's, see Mapper
	owed     bool         // subscribers get it even if it cannot be stored, as they would without a mapping
	atEdge   bool         // an edge agent has mapped it, and sends the readings separately
	request  bool         // for Reserved
	deferred bool         // see Request.Defer
	quiet    bool         // its latency shows the effect of busy connections, see yielding
}

type publishState uint8

const (
	publishWaiting publishState = iota
	publishSubmitted
	publishDone    // its result is known
	publishRouting // on its way to subscribers, or being forgotten by its shard
	publishRouted  // may be answered
)

// publishList is a first-in first-out list of publishes.
type publishList struct {
	first, last *publish
	n           int
}

func (l *publishList) push(p *publish) {
	if l.last == nil {
		l.first = p
	} else {
		l.last.next = p
	}
	l.last = p
	l.n++
}

func (l *publishList) pop() *publish {
	p := l.first
	if l.first = p.next; l.first == nil {
		l.last = nil
	}
	p.next = nil
	l.n--
	return p
}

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
		p.special = p.message()
		p.special.Retain = pk.FixedHeader.Retain
		p.special.Expires, p.special.Props = expiryOf(&pk.Properties, now), propsOf(&pk.Properties)
		p.TraceParent = traceParent(pk)
	}
	p.Token = p.QoS > 0 && c.problemInfo && wantsToken(pk)
	p.Bridged = c.noteBridged(pk, now)
	c.classify(p)
	if p.refusal.Code == 0 && !(p.kept() && c.session.knows(p.PacketID)) { // what it may have taken already is not refused
		c.throttle(p)
	}
	return c.enqueue(p)
}

// message is what subscribers get of p. Most publishes have none, so it is not part
// of every publish in flight.
func (p *publish) message() *session.Message {
	if p.special != nil {
		return p.special
	}
	return &session.Message{Topic: p.Topic, Payload: p.Payload, QoS: p.QoS, Origin: p.Client}
}

// urgent reports whether p passes before bulk; telemetry, which is nearly everything,
// is told without a look at its topic.
func (p *publish) urgent() bool { return p.plain && session.Urgent(p.Topic) }

func (p *publish) retain() bool { return p.special != nil && p.special.Retain }

const publishOverhead = telemetry.PublishOverhead

func (c *conn) resolveAlias(pk *packets.Packet) packets.Code {
	alias := pk.Properties.TopicAlias
	if alias == 0 {
		return packets.CodeSuccess
	}
	if pk.TopicName == "" {
		if int(alias) >= len(c.aliases) || c.aliases[alias] == "" {
			return packets.ErrProtocolViolationNoTopic
		}
		pk.TopicName = c.aliases[alias]
		return packets.CodeSuccess
	}
	if c.aliases == nil {
		c.aliases = make([]string, int(c.b.cfg.TopicAliasMax)+1)
	}
	c.aliases[alias] = string([]byte(pk.TopicName)) // a copy: the packet's string pins its payload
	return packets.CodeSuccess
}

// classify decides what a publish is: telemetry for the ingest path, a local
// message, or one that is refused.
func (c *conn) classify(p *publish) {
	topic := telemetry.ParseTopic(p.Topic)
	switch {
	case topic.Kind == telemetry.TopicInvalid && !(topic.Nested() && c.b.servesNested(p)):
		p.decline(mqttingest.CodeBadDevice)
	case strings.HasPrefix(p.Topic, "$"):
		c.reserve(p)
	case !mqttingest.ValidTopic(p.Topic):
		p.decline(mqttingest.CodeBadTopic)
	case !c.mayPublish(p.Topic, p.retain()):
		c.deny(p, false)
	case c.oversize != nil || len(p.Payload) > c.b.cfg.PayloadBytesMax:
		p.Device, _ = c.peek(p)
		p.decline(mqttingest.CodeTooLarge) // 0x95 is not among the codes of an ack
	case p.retain() && len(p.Payload) == 0: // it clears, and is no telemetry
		p.plain = true
	case p.atEdge && topic.Custom():
		p.plain = true
	case topic.Nested() && !c.b.covers(p.Topic): // a replay can store it once there is a mapping
		p.Quarantine = mqttingest.CodeBadDevice.Reason
		p.foreign = true
		p.owed = true
	case topic.Custom():
		p.owed = c.mapped(p)
		p.plain = !p.owed
		if p.owed {
			p.May = mayStore(c.rights, p.Topic, c.mayWrite)
		}
	case topic.Kind == telemetry.TopicDevice:
		p.Device = topic.ID
		if m := c.b.cfg.Abilities.DeviceTopicMapper; m != nil && m.MapsDeviceTopics() && c.mapped(p) {
			p.May = c.mayWrite
		}
	default:
		p.May = c.mayWrite
	}
}

var (
	// codeServersTopic refuses a topic of the server. Its name says everything, and a reason
	// string is for what the code does not say.
	codeServersTopic = packets.Code{Code: packets.ErrTopicNameInvalid.Code}
)

// refuse makes p a publish that will be answered with code in its turn and goes
// nowhere.
func (p *publish) refuse(code packets.Code) {
	p.refusal = code
	p.local = true
	if u, ok := p.conn.rights.(Uplink); ok {
		u.Refused(p.Topic)
	}
}

// decline refuses p for something that will not change. MQTT 3.1.1 has no such answer: a client
// that is cut off sends the same publish first when it is back, and never comes to those behind it.
// So what it repeats is kept, in quarantine, and acknowledged.
func (p *publish) decline(code packets.Code) {
	if p.QoS == 0 || p.conn.version == 5 {
		p.refuse(code)
		return
	}
	p.Quarantine = code.Reason
}

// deny refuses a publish that no policy allows. Telemetry is declined, and so is any payload if the
// client has declared it to be telemetry.
func (c *conn) deny(p *publish, declared bool) {
	if p.QoS > 0 && c.version < 5 {
		if device, ok := c.peek(p); ok || declared {
			p.Device = device
			p.decline(codeNoPublish)
			return
		}
	}
	p.refuse(codeNoPublish)
}

// declined does what decline does for a publish that was refused behind the broker, and reports whether it has.
func (p *publish) declined(r *telemetry.Result) bool {
	if p.Quarantine != "" || !mqttingest.PermanentlyRefused(r) {
		return false
	}
	// A negative acknowledgement means that nobody has received the publish.
	delivered := p.owed && (p.QoS == 0 || p.conn.b.hasAudience(p))
	if !delivered && (p.QoS == 0 || p.conn.version == 5) {
		return false
	}
	if p.Source != nil { // a replay maps it again
		p.Payload, p.Source = p.Source, nil
		p.Device, _ = p.conn.peek(p)
	}
	p.Quarantine = r.Reason
	p.foreign = p.owed // subscribers do not get refused native telemetry
	p.conn.b.ingest.Publish(&p.Publish, p.done)
	return true
}

// enqueue puts p behind the connection's earlier publishes and hands it over when
// nothing is in the way.
func (c *conn) enqueue(p *publish) verdict {
	c.mu.Lock()
	if p.QoS > 0 {
		if drop, code := c.admitIDLocked(p); code != packets.CodeSuccess {
			c.mu.Unlock()
			return c.reject(code)
		} else if drop {
			c.replays.Load().Answered(p.at)
			c.mu.Unlock()
			return handled
		}
		c.trackLocked(p)
		c.quota++
	}
	c.armLocked(p.at)
	if c.waiting.n == 0 && !c.submitting && !c.b.draining.Load() && c.roomLocked(p) {
		c.admitLocked(p)
		c.mu.Unlock()
		if !p.local {
			c.b.submit(p)
		}
		return handled
	}
	c.waiting.push(p)
	c.waitBytes += p.bytes
	total := c.b.waitBytes.Add(p.bytes)
	for !c.closing && c.waiting.n > 0 && (c.b.draining.Load() || c.waitBytes > c.b.cfg.WaitBytesMax || total > c.b.cfg.WaitBytesTotal) {
		c.changed.Wait()
		total = c.b.waitBytes.Load()
	}
	closing := c.closing
	c.mu.Unlock()
	if closing {
		return refuse
	}
	return handled
}

// admitIDLocked applies the rules of packet ids: a QoS 2 id that is already being
// committed is the same message (drop it, its answer is under way), one that was
// answered is answered again, and an MQTT 5 client keeps to the receive maximum.
func (c *conn) admitIDLocked(p *publish) (drop bool, code packets.Code) {
	if p.QoS == 2 {
		switch answered, known := c.qos2[p.PacketID]; {
		case answered:
			p.again, p.local, p.refusal = true, true, packets.Code{}
			return false, packets.CodeSuccess
		case known:
			return true, packets.CodeSuccess
		}
	}
	if c.version == 5 && c.quota+c.received >= c.b.cfg.Window {
		return false, packets.ErrReceiveMaximum
	}
	if p.QoS == 2 {
		if c.qos2 == nil {
			c.qos2 = map[uint16]bool{}
		}
		c.qos2[p.PacketID] = false
	}
	return false, packets.CodeSuccess
}

// roomLocked reports whether the window and the byte budget of the node allow p,
// and takes its share. What needs no commit needs no budget. Exchanges that wait for PUBREL
// do not count: it may be behind p, where it is not read while p waits. Packet ids bound them.
func (c *conn) roomLocked(p *publish) bool {
	if p.plain && c.overtakesLocked(p) {
		return false
	}
	return c.fifo.n < c.b.cfg.Window && !c.holdLocked(p) && !c.pausedLocked(p) && !c.yieldsLocked(p) &&
		!c.limitedLocked(p) && (p.local || c.b.budget.take(c, p))
}

// admitLocked puts p into the FIFO of answers; what needs no commit is done.
func (c *conn) admitLocked(p *publish) {
	p.state = publishSubmitted
	c.fifo.push(p)
	c.hasMapped = c.hasMapped || p.owed
	if c.unrouted == nil {
		c.unrouted = p
	}
	c.b.unanswered.Add(1)
	if p.local {
		p.state = publishDone
		p.account(&p.result)
		c.kickLocked()
	} else if p.plain {
		c.handLocked(p)
	} else {
		c.sentLocked(p)
	}
}

// popLocked takes the head of the FIFO.
func (c *conn) popLocked() *publish {
	p := c.fifo.first
	if c.unrouted == p {
		c.unrouted = p.next
	}
	return c.fifo.pop()
}

// submit hands p over. What may come again on another node, without being marked as a
// repeat, first gets the number by which it is recognised.
func (b *Broker) submit(p *publish) {
	b.inFlight.Add(1)
	if !p.plain {
		b.accepted.Add(1)
	}
	if p.QoS > 0 {
		p.Sender = p.conn
	}
	if !p.kept() {
		b.handOver(p)
		return
	}
	c := p.conn
	p.Dup = c.session.numbered(p.PacketID)
	b.cluster.Number(c.ref, p.PacketID, p.Topic, func(r session.Receipt, err error) {
		if err != nil {
			p.published(err)
			return
		}
		p.receipt, p.Number = &r, r.Number
		if r.Delivered && !p.plain { // PUBREC was lost
			p.done(telemetry.Result{Duplicate: 1})
			return
		}
		b.handOver(p)
	})
}

// kept reports whether the exchange of p outlives its connection: the shard of the session
// knows it until it is released.
func (p *publish) kept() bool { return p.QoS == 2 && p.conn.session.durable }

// handOver gives p to the ingest path, to those who have subscribed, or to who serves its topic.
func (b *Broker) handOver(p *publish) {
	if p.request {
		b.request(p)
	} else if p.plain {
		p.special = p.message() // says afterwards whether anybody wants it
		p.special.Tell = p.conn.version == 5
		p.special.Refusable = p.QoS > 0
		b.share(p, p.published)
	} else {
		p.Shared = p.Device == "" && p.QoS > 0 && (p.conn.version < 5 || p.owed && b.cluster.Wanted())
		b.ingest.Publish(&p.Publish, p.done)
	}
}

// share gives p to its subscribers, once if it has a number.
func (b *Broker) share(p *publish, done func(error)) {
	m := p.message()
	m.From = p.conn.sender
	if p.receipt == nil {
		m.InRound = p.result.InRound
		b.cluster.Publish(m, session.Key{}, done)
	} else {
		b.cluster.PublishOnce(p.conn.ref, p.PacketID, *p.receipt, m, done)
	}
}

// published takes the outcome of a publish that is no telemetry, or was not numbered.
func (p *publish) published(err error) {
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

// done takes the result of a publish, from any goroutine, and never blocks.
func (p *publish) done(r telemetry.Result) {
	if p.declined(&r) {
		return
	}
	c := p.conn
	c.mu.Lock()
	if p.state != publishSubmitted {
		c.mu.Unlock()
		c.b.log.Error("a publish was reported twice", "client", c.client, "topic", p.Topic)
		return
	}
	if r.Refusal == telemetry.RefusalQuota && p.Dup && p.kept() { // it may have been stored the first time
		r = telemetry.Result{Unknown: 1, Reason: r.Reason}
	}
	p.state = publishDone
	p.result = r
	p.account(&p.result)
	if c.tracker != nil {
		c.tracker.Shards |= r.PacketShards
	}
	if p.plain {
		c.handed -= p.bytes
	} else {
		c.b.committed(p)
		c.answeredLocked(p)
	}
	if !p.orphaned && c.unrouted == p || p.plain && c.waiting.n > 0 {
		c.kickLocked()
	}
	c.mu.Unlock()
	c.b.inFlight.Add(-1)
	c.b.budget.give(p.bytes, !p.plain)
}

// wanted reports whether subscribers are owed p, whose result is known, or the shard of its
// session is: that it has been stored.
func (p *publish) wanted() bool {
	if p.local || p.plain || !p.retain() && !p.kept() && !p.conn.b.cluster.Wanted() {
		return false
	}
	what, _, _ := judged(&p.result, p.foreign)
	return what == answerSuccess || p.owed && p.QoS == 0 // nobody sends QoS 0 again
}

// ends reports whether p is refused with an error that ends its exchange, of which the shard
// may know from an earlier connection. MQTT 3.1.1 has no such answers.
func (p *publish) ends() bool {
	if !p.kept() || p.conn.version < 5 {
		return false
	}
	what, _, _ := p.outcome()
	return what == answerCode
}

// follow does what has to be done between the result of p and its answer. The client may use
// the packet id of a publish that is refused at once for another one, so the shard forgets it
// first.
func (b *Broker) follow(p *publish) {
	c := p.conn
	switch {
	case !p.ends():
		b.share(p, p.routed)
	case c.session.received(p.PacketID):
		b.cluster.Forget(c.ref, p.PacketID, p.settle)
	default:
		p.settle(nil)
	}
}

// routed takes the outcome of giving committed telemetry to its subscribers.
func (p *publish) routed(err error) {
	if c := p.conn; err != nil { // what was retained or queued is not certain: the client sends it again
		c.b.log.Debug("telemetry not delivered to all subscribers", "client", c.client, "topic", p.Topic, "err", err)
		c.b.metrics.dropped.WithLabelValues("not_routed").Inc()
	}
	p.settle(err)
}

// settle lets p be answered in its turn; after an error, which leaves something uncertain, not
// at all.
func (p *publish) settle(err error) {
	c := p.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	p.state = publishRouted
	if err != nil && !errors.Is(err, session.ErrFull) {
		p.result = telemetry.Result{Unknown: 1, Reason: err.Error()}
		p.refusal, p.local = packets.Code{}, false
	}
	if !p.orphaned && c.fifo.first == p {
		c.kickLocked()
	}
}
