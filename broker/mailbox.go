package broker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// Mailboxes has messages that are not published, but wait somewhere until a connection with a subscription to them fetches
// them. No session queues them. Whatever is published on the bell of a mailbox says that there is something to fetch.
type Mailboxes interface {
	// Bell is the topic of the bell of the mailbox that a filter is about, "" for a filter that is about none. A filter that
	// is about several is not valid. It does not block.
	Bell(filter string) (bell string, valid bool)
	// Fetch serves a mailbox until its Rest returns true or ctx ends, on a goroutine that the broker starts when there is news.
	Fetch(ctx context.Context, m *Mailbox)

	// Messages can also reach ordinary topics, whose subscriptions remain ordinary ones. A node that has any hears all bells,
	// and opens a Mailbox for a session only while there is something to fetch.

	// Bells is the filter of all bells.
	Bells() string
	// Addresses returns the topics for the mailbox of a bell, or nil if the topic is no bell. It does not block.
	Addresses(bell string) []Address
	// Listeners returns the bells that a filter names, and the gateways that may use it as a wildcard. It does not block.
	Listeners(filter string) (bells, gateways []string)
	// Waiting calls ring for the bell of every mailbox that has something.
	Waiting(ctx context.Context, ring func(bell string)) error
}

// MailboxFiltersMax is how many subscriptions a session may have to one mailbox.
const MailboxFiltersMax = 16

// Mailbox is the subscriptions of one connection to one bell. Its methods are for Mailboxes.Fetch.
type Mailbox struct {
	// Token is for Fetch, to know the mailbox again.
	Token uint64

	b    *Broker
	bell subscriber // in the index, in the place of the subscriptions

	addressed bool // see Addresser; then bell is not in the index, and subs is empty

	// Under the mu of the session.
	subs      []*subscriber
	announced func(context.Context) error // nil once every node knows of the bell
	news      News
	wake      chan struct{} // while Fetch runs
}

// News is what has happened to a mailbox.
type News struct {
	Subscribed bool // to a further filter, or by a session that is resumed
	Rung       bool
	Receipts   []Receipt
	Filters    []string // that it has now; none when the connection has ended
}

// Receipt is what became of a message. Each Send has one.
type Receipt struct {
	Tag    uint64
	Fate   Fate
	Reason string // with NotWritten, unless the connection has ended
}

// Fate is how far a message has come.
type Fate byte

// The fates.
const (
	Acknowledged Fate = iota
	Written           // at QoS 0
	NotWritten
	Unacknowledged // the connection has ended
)

// letter is what an outgoing message has that comes from a mailbox.
type letter struct {
	box *Mailbox // nil once it has its receipt
	tag uint64
}

// Bell is the topic that Mailboxes.Bell has named.
func (m *Mailbox) Bell() string { return m.bell.sub.Filter }

// Changed receives when there may be news.
func (m *Mailbox) Changed() <-chan struct{} { return m.wake }

// News returns what has happened since the last call.
func (m *Mailbox) News() News {
	s := m.bell.s
	s.mu.Lock()
	defer s.mu.Unlock()
	news := m.news
	m.news = News{}
	for _, v := range m.subs {
		news.Filters = append(news.Filters, v.sub.Filter)
	}
	return news
}

// Rest returns true if there is no news. Then Fetch must return at once.
func (m *Mailbox) Rest() bool {
	s := m.bell.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.news.Subscribed || m.news.Rung || len(m.news.Receipts) > 0 {
		return false
	}
	m.wake = nil
	if m.addressed {
		s.mailboxes = without(s.mailboxes, m)
	}
	return true
}

// Send gives the client a message with QoS 1, or 0 if it has subscribed so. again says that it may have had it before. Send
// does not block; its caller bounds what is without a receipt.
func (m *Mailbox) Send(message *session.Message, tag uint64, again bool) {
	s, now := m.bell.s, time.Now()
	o := &outgoing{m: message, letter: &letter{m, tag}}
	allowed := s.rights.Allow(auth.Receive, message.Topic)
	s.mu.Lock()
	defer s.mu.Unlock()
	matching := slices.DeleteFunc(slices.Clone(m.subs), func(v *subscriber) bool { return !session.Matches(v.sub.Filter, message.Topic) })
	if m.addressed {
		matching = m.subscribersOf(message.Topic)
	}
	switch {
	case len(matching) == 0:
		o.receipt(NotWritten, "")
		return
	case !allowed:
		o.receipt(NotWritten, fmt.Sprintf("no policy allows client %.128q to receive the message", s.id))
		return
	}
	sub, ids := merge(matching)
	if o.ids, o.qos = ids, min(sub.QoS, 1); o.qos == 0 {
		s.pass(m.b, o, now)
		return
	}
	o.dup = again
	s.add(m.b, o, now)
	s.advance(m.b, now)
}

// receipt tells the mailbox of a message what became of it, if that is not told yet. The mu of the session is held.
func (o *outgoing) receipt(fate Fate, reason string) {
	if o.letter == nil || o.letter.box == nil {
		return
	}
	m := o.letter.box
	o.letter.box = nil
	m.news.Receipts = append(m.news.Receipts, Receipt{o.letter.tag, fate, reason})
	m.stir()
}

// wrote is receipt after an attempt to write a letter; why is that of conn.publishLocked.
func (s *live) wrote(o *outgoing, sent bool, why string) {
	switch {
	case sent && o.qos == 0:
		o.receipt(Written, "")
	case why == "too_large":
		o.receipt(NotWritten, fmt.Sprintf("the message exceeds the maximum packet size of client %.128q", s.id))
	case why == "slow":
		o.receipt(NotWritten, fmt.Sprintf("client %.128q is not reading its messages", s.id))
	case !sent:
		o.receipt(NotWritten, "")
	}
}

// letterID is a packet id for a letter to a durable session. Those of its queue follow from their numbers, and half of all
// ids away they are not needed for a long time.
func (s *live) letterID() uint16 {
	for it := (session.Item{Seq: s.have - min(s.have, uint64(s.unsent.Len())) + 1<<15}); ; it.Seq++ {
		if s.sent[it.PacketID()] == nil {
			return it.PacketID()
		}
	}
}

// stir has the news seen to. The mu of the session is held.
func (m *Mailbox) stir() {
	if m.wake != nil {
		select {
		case m.wake <- struct{}{}:
		default: // it is awake already
		}
		return
	}
	b := m.b
	if m.bell.s.conn == nil || !b.track() { // before the CONNACK: openMailboxes follows it
		return
	}
	announced := m.announced
	m.wake, m.announced = make(chan struct{}, 1), nil
	go func() {
		defer b.running.Done()
		if announced != nil { // or a ring could be missed of what the first look does not find
			ctx, cancel := context.WithTimeout(b.requests.ctx, announceMax)
			_ = announced(ctx) // then it rings again later
			cancel()
		}
		b.cfg.Mailboxes.Fetch(b.requests.ctx, m)
	}()
}

// bell is Mailboxes.Bell.
func (b *Broker) bell(filter string) (bell string, valid bool) {
	if b.cfg.Mailboxes == nil || filter == "" || filter[0] != '$' {
		return "", true
	}
	return b.cfg.Mailboxes.Bell(filter)
}

// mailbox is the one of a bell, nil if the session has none. s.mu is held, as for all that follows.
func (s *live) mailbox(bell string) *Mailbox {
	if at := slices.IndexFunc(s.mailboxes, func(m *Mailbox) bool { return m.Bell() == bell && !m.addressed }); at >= 0 {
		return s.mailboxes[at]
	}
	return nil
}

// listen is subscribe for a filter that has a bell.
func (s *live) listen(b *Broker, bell string, v, old *subscriber) (ok bool, announced func(context.Context) error) {
	m := s.mailbox(bell)
	if m == nil {
		m = &Mailbox{b: b, bell: subscriber{s, session.Subscription{Filter: bell, QoS: bellQoS}}}
		s.mailboxes = append(s.mailboxes, m)
		b.subs.put(&m.bell, nil)
		m.announced = b.cluster.Subscribe(bell)
	}
	if m.subs = without(m.subs, old); len(m.subs) == MailboxFiltersMax {
		return false, nil
	}
	s.subs.Put(v)
	m.subs, m.news.Subscribed = append(m.subs, v), true
	return true, m.announced
}

func without[T comparable](list []T, v T) []T {
	return slices.DeleteFunc(list, func(w T) bool { return w == v })
}

// unlisten undoes listen.
func (s *live) unlisten(b *Broker, bell string, v *subscriber) {
	m := s.mailbox(bell)
	if m.subs = without(m.subs, v); len(m.subs) > 0 {
		return
	}
	s.mailboxes = without(s.mailboxes, m)
	b.subs.remove(&m.bell)
	b.cluster.Unsubscribe(bell)
	if m.wake != nil {
		m.stir()
	}
}

// returnLetters gives their receipts to the letters of a session that ends.
func (s *live) returnLetters() {
	for _, o := range s.flight {
		if o != nil {
			o.receipt(Unacknowledged, "")
		}
	}
	for s.unsent.Len() > 0 {
		s.unsent.Pop().receipt(NotWritten, "")
	}
}

// openMailboxes has what waits fetched for subscriptions that the client knows to be in force.
func (s *live) openMailboxes() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.mailboxes {
		if m.news.Subscribed || m.addressed && m.news.Rung {
			m.stir()
		}
	}
}

// bellQoS marks the subscriber that is a bell; no client can ask for it.
const bellQoS = 0xFF

// rings reports whether a subscriber is the bell of a mailbox, and rings it if so.
func (v *subscriber) rings() bool {
	if v.sub.QoS != bellQoS {
		return false
	}
	s := v.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.mailbox(v.sub.Filter); m != nil {
		m.news.Rung = true
		m.stir()
	}
	return true
}
