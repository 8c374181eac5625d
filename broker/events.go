package broker

import (
	"crypto/x509"
	"time"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// Events are messages about clients, for whoever has subscribed to them. Both methods do not block.
type Events interface {
	// Event is the topic where a kind of event is told of a client.
	Event(kind EventKind, client string) (topic string)
	// Describe makes the message. It is asked only if somebody listens.
	Describe(e *Event) (payload []byte)
}

// EventKind is what a client has done.
type EventKind uint8

// The kinds.
const (
	Connected EventKind = iota
	Disconnected
	Subscribed
	Unsubscribed
)

// Event is what a client has done.
type Event struct {
	Kind        EventKind
	Client      auth.Client
	Certificate *x509.Certificate // nil: none, or not known any more
	Connection  uint64            // numbers the connections of a client id: the next one has more, on whichever node
	At          time.Time
	Filters     []string // subscribed or not any more
	Goodbye     bool     // the client has said that it goes
	Cause       byte     // why the connection ended otherwise, a reason code of MQTT 5; 0: it broke
}

// heard reports whether somebody has subscribed to a topic.
func (b *Broker) heard(topic string) bool {
	return b.cluster.Wanted() && (b.cluster.Heard(topic) || b.subs.heard(topic))
}

// tell publishes what the client of c has done, if anybody listens.
func (c *conn) tell(kind EventKind, filters []string) {
	if c.b.cfg.Events == nil || kind >= Subscribed && len(filters) == 0 {
		return
	}
	topic := c.b.cfg.Events.Event(kind, c.client)
	if !c.b.heard(topic) {
		return
	}
	c.mu.Lock()
	cause, epoch := c.life.cause.Code, c.ref.Epoch
	c.mu.Unlock()
	if epoch == 0 { // early: settle tells it
		return
	}
	c.b.tell(topic, &Event{Kind: kind, Client: c.who(), Certificate: c.certificate(), Connection: epoch, At: time.Now(),
		Filters: filters, Goodbye: kind == Disconnected && c.goodbye, Cause: cause})
}

func (b *Broker) tell(topic string, e *Event) {
	b.cluster.Publish(&session.Message{Topic: topic, Payload: b.cfg.Events.Describe(e), QoS: 1}, session.Key{}, func(err error) {
		if err != nil {
			b.log.Debug("cannot publish client event", "client", e.Client.ID, "topic", topic, "err", err)
		}
	})
}

// Gone implements pubsub.Local: the node of these clients has ended, and cannot tell it itself.
func (b *Broker) Gone(list []session.Gone) {
	if b.cfg.Events == nil {
		return
	}
	for _, g := range list {
		if topic := b.cfg.Events.Event(Disconnected, g.Client); b.heard(topic) {
			b.tell(topic, &Event{Kind: Disconnected, Client: auth.Client{ID: g.Client, Identity: g.Identity}, Connection: g.Epoch, At: time.Now()})
		}
	}
}
