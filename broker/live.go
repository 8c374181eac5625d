package broker

import (
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/precedence"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// live is the session of a connected client, as far as its node needs it: its
// subscriptions and what is on its way to it. It lives as long as the connection.
// What a durable session must keep is in its shard; messages of QoS 1 and 2 for it
// come from there, numbered, and stay there until they are acknowledged.
//
// mu may be held while a conn's mu is taken, never the other way round.
type live struct {
	ref session.Ref // without an epoch while its connection is early; then under mu
	id  string
	*login
	durable bool

	// These are under mu, too. They stand here to share a word with durable.
	gone     bool   // ended; nothing is queued any more
	fenced   bool   // a later owner has the session
	fetching bool   // durable: messages are being taken from the shard
	doubts   bool   // durable: there may be more than last says
	nextID   uint16 // of a session that is not durable

	mu     sync.Mutex
	subs   session.Filters[*subscriber]
	conn   *conn                       // once it has its CONNACK: messages may be written
	below  uint64                      // early: up to this epoch sessions of the client have a later owner
	unsent precedence.Queue[*outgoing] // QoS 1 and 2 messages waiting for the window
	flight []*outgoing                 // sent, in order; the first is not acknowledged
	sent   map[uint16]*outgoing
	bytes  int // payload bytes in unsent and flight, but for
	ahead  int // those of retained messages, which wait in their shards

	borrowed int           // of bytes, beyond the share of a session
	moved    time.Duration // when the client last acknowledged a message, counted from the start of the broker

	slowed map[string]struct{} // who publishes to the client and is slowed down; nil: nobody
	later  *behindAnswer       // while a request is served that asks for it

	have      uint64 // durable: number of the last message taken from the shard
	last      uint64 // of the newest there
	again     uint64 // up to here messages may have been sent by an earlier connection
	wire      uint64 // of the last message written
	feed      *feed  // of retained messages, while some are owed
	mailboxes []*Mailbox
	receiving map[uint16]bool // QoS 2 publishes of the client that its shard has numbered
}

// deliver queues or sends m, and returns how far behind the client is. One that lets too much
// pile up is cut off.
func (s *live) deliver(b *Broker, m *session.Message, sub *session.Subscription, ids []uint32, retained bool, now time.Time) time.Duration {
	o := &outgoing{m: m, ids: ids, qos: min(m.QoS, sub.QoS), retain: m.Retain && (retained || sub.RetainAsPublished)}
	if _, shared := session.SplitShared(sub.Filter); shared && o.qos > 0 {
		o.group = sub.Filter
	}
	s.mu.Lock()
	if s.gone {
		s.mu.Unlock()
		b.reassign(m, o.group)
		return 0
	}
	defer s.mu.Unlock()
	if o.qos == 0 {
		if s.later.takes(o) {
			return 0
		}
		return s.pass(b, o, now)
	}
	if s.queueFull(b) || !b.pool.lend(&s.borrowed, s.bytes+len(m.Payload)-b.cfg.QueueBytesMax) {
		b.metrics.dropped.WithLabelValues("queue_full").Inc()
		b.losses.add(s.id, m.Topic, helpQueue)
		if s.conn != nil {
			s.conn.fail(codeSlow)
		}
		return 0
	}
	s.feed.hear(m, true)
	s.add(b, o, now)
	s.advance(b, now)
	if 2*(s.unsent.Len()+len(s.sent)) <= b.cfg.QueueMax && 2*s.bytes <= b.cfg.QueueBytesMax {
		return 0
	}
	return s.behind(b, now.Sub(b.started))
}

// add lets a message wait for the window. Those of a durable session are in the order
// of their numbers, from which their packet ids follow; otherwise urgent ones pass.
func (s *live) add(b *Broker, o *outgoing, now time.Time) {
	o.at = now.Sub(b.started)
	s.bytes += len(o.m.Payload)
	s.unsent.Put(o, 0, !s.durable && (o.letter != nil || o.m.Urgent()))
}

// less takes off what does not wait any more.
func (s *live) less(b *Broker, o *outgoing) {
	s.bytes -= len(o.m.Payload)
	b.pool.back(&s.borrowed, s.bytes-b.cfg.QueueBytesMax)
}

// pass writes a message of QoS 0, if it can be written now, and returns how far behind the client is.
func (s *live) pass(b *Broker, o *outgoing, now time.Time) (behind time.Duration) {
	sent := false
	if s.conn != nil {
		sent, behind = s.write(b, s.conn, o, now)
	}
	s.feed.hear(o.m, sent)
	return behind
}

// write sends one message on c and counts what became of it.
func (s *live) write(b *Broker, c *conn, o *outgoing, now time.Time) (sent bool, behind time.Duration) {
	c.mu.Lock()
	sent, why := c.publishLocked(o, now)
	if o.qos == 0 {
		behind = c.behindLocked(now.Sub(b.started))
	}
	c.mu.Unlock()
	if o.letter != nil {
		s.wrote(o, sent, why)
	}
	switch {
	case sent:
		b.metrics.delivered.Inc()
	case why == "too_large": // as if it had been delivered [MQTT-3.1.2-25]
		s.settle(b, o)
		fallthrough
	case o.qos == 0:
		b.metrics.dropped.WithLabelValues(why).Inc()
		if why == "slow" {
			b.losses.add(s.id, o.m.Topic, helpQoS0)
		}
	}
	return sent, behind
}

// spanMax is how far ahead of the oldest message that is not acknowledged others
// are sent: the packet ids of a durable session follow from its numbers.
const spanMax = 30_000

// advance sends what the client's window allows. s.mu is held.
func (s *live) advance(b *Broker, now time.Time) {
	c := s.conn
	for c != nil && s.unsent.Len() > 0 && len(s.sent) < int(c.sendWindow) && len(s.flight) < spanMax && !s.held() {
		o := s.unsent.Pop()
		if why := s.undeliverable(b, o, now); why != "" {
			s.less(b, o)
			b.metrics.dropped.WithLabelValues(why).Inc()
			if o.receipt(NotWritten, ""); s.durable && o.letter == nil {
				b.cluster.Ack(s.ref, o.seq)
			}
			continue
		}
		s.launch(b, c, o, now)
	}
	s.fetch(b)
	if s.feed != nil {
		s.feed.stir()
	}
}

// launch sends a message for which there is room. s.mu is held.
func (s *live) launch(b *Broker, c *conn, o *outgoing, now time.Time) {
	if o.qos == 0 {
		s.write(b, c, o, now)
		return
	}
	switch {
	case !s.durable:
		o.id = s.freeID()
	case o.letter != nil:
		o.id = s.letterID()
	case s.sent[o.id] != nil: // a letter has had this id for half of all there are
		c.fail(codeUnacknowledged)
		return
	}
	if s.sent == nil {
		s.sent = map[uint16]*outgoing{}
	}
	s.sent[o.id] = o
	s.flight = append(s.flight, o)
	s.wire = max(s.wire, o.seq)
	if o.stored {
		s.ahead += len(o.m.Payload)
	}
	if o.released {
		_ = c.send(c.appendAck(nil, packets.Pubrel, o.id, packets.CodeSuccess)) // a dead connection: the next one repeats it
	} else {
		s.write(b, c, o, now)
	}
}

// undeliverable says why a message must not be sent, "" for one that may.
func (s *live) undeliverable(b *Broker, o *outgoing, now time.Time) string {
	switch {
	case o.released:
		return ""
	case o.m.Expired(clock.Micros(now)):
		return "expired"
	case s.durable && !s.rights.Allow(auth.Receive, o.m.Topic):
		return "not_authorized" // the permission was taken back while the message waited
	}
	return ""
}

// begin makes c, which has its CONNACK now, the way to the client: what waits for
// a durable session is fetched from its shard.
func (s *live) begin(b *Broker, c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.gone {
		s.conn = c
	}
	if s.fenced { // before it had its CONNACK
		c.replace()
	} else if !s.gone {
		s.advance(b, time.Now())
	}
}

// end drops everything the session holds here and returns the number of the last
// queued message that was written.
func (s *live) end(b *Broker) uint64 {
	var shared []*outgoing
	defer func() { // without the lock, because another member may be a client of this node
		for _, o := range shared {
			b.reassign(o.m, o.group)
		}
	}()
	s.mu.Lock()
	defer s.mu.Unlock()
	shared = s.takeShared()
	for _, v := range s.subs {
		s.forget(b, v)
	}
	s.returnLetters()
	s.gone, s.conn = true, nil
	s.subs, s.flight, s.sent, s.bytes = nil, nil, nil, 0
	b.pool.back(&s.borrowed, 0)
	if s.feed != nil {
		s.feed.stop()
		s.feed.stir()
	}
	s.unsent = precedence.Queue[*outgoing]{}
	return max(s.wire, s.again)
}

// state reports whether messages can be written right now, and whether some wait for the client.
func (s *live) state() (connected, waits bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conn != nil, s.unsent.Len() > 0
}
