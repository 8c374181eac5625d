package broker

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/session"
)

const (
	// aheadBytesMax is how much of what is retained may be on its way to a client, and the
	// size of a page: 256 KiB fill a line of 20 Mbit/s with a round trip of 100 ms, and leave
	// the buffers of the connection to live traffic.
	aheadBytesMax = 256 << 10

	// Over all connections, the pages have this much, but each has pageBytesMin.
	pagesBytesMax = 64 << 20
	pageBytesMin  = 8 << 10

	retainedPause = 100 * time.Millisecond // before a shard, or a full queue, is tried again
	triesMax      = 3                      // of one topic that changes all the time
	heardMax      = 4096                   // topics whose live messages are remembered beyond a page
	beginsMax     = 32                     // subscriptions that share the first page

	// retainedMax is how long a client's next packets wait for what is retained and has room:
	// longer than an election, and less than clients wait for a PINGRESP.
	retainedMax = 5 * time.Second
)

// feed sends a client the retained messages that its subscriptions are owed, as the client
// takes them: the shards have them, so only a page is in memory. Live messages go first. If
// one comes for a topic whose retained message is still to be sent, the feed sees to it that
// the older one does not follow the newer one.
//
// A goroutine runs while something is owed. The session's mu guards the fields.
type feed struct {
	s       *live
	ctx     context.Context // ends with the session
	stop    context.CancelFunc
	wake    chan struct{} // there may be room, or nothing more to do
	running bool
	expects bool // a SUBSCRIBE is being handled

	owed []*owing
	page []stored // read, not sent yet

	handed      map[string]stored // on their way through the queue of a durable session, by topic
	handedBytes int
	answers     int // of the queue, still to come

	round int // of questions to the shards
	heard map[string]heard
}

// owing is a subscription whose retained messages are still to be sent, or one topic of it.
type owing struct {
	sub    session.Subscription
	cursor session.Cursor // owned by the goroutine
	tries  int
}

// stored is a retained message on its way to the client.
type stored struct {
	*outgoing
	of    *owing
	round int // that found it
}

// heard is a live message that is retained: its shard has had it, or a later one, since then.
type heard struct {
	round int
	sum   uint64 // of the payload
	lost  bool   // the client did not get it
}

var heardSeed = maphash.MakeSeed()

// expectRetained is called before a subscription takes effect: what comes live from then
// on is not sent once more.
func (s *live) expectRetained() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.feed == nil && !s.gone {
		s.feed = &feed{s: s, wake: make(chan struct{}, 1), heard: map[string]heard{}, handed: map[string]stored{}}
		s.feed.ctx, s.feed.stop = context.WithCancel(context.Background())
	}
	if s.feed != nil {
		s.feed.expects = true
	}
}

// owe notes that a subscription is owed what is retained.
func (s *live) owe(sub *session.Subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.feed; f != nil {
		f.forget(sub.Filter) // what an earlier SUBSCRIBE is still owed comes now
		f.owed = append(f.owed, &owing{sub: *sub, cursor: session.Cursor{Filter: sub.Filter, Client: s.id}})
	}
}

// feedRetained begins to send what is owed to the client of c.
func (s *live) feedRetained(b *Broker, c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.feed
	if f == nil {
		return
	}
	f.expects = false
	switch {
	case len(f.owed) > 0:
		c.setAwaitsRetained(true)
	case !f.running:
		f.end()
		return
	}
	if f.running {
		f.stir()
	} else {
		f.running = true
		b.running.Add(1)
		b.feeds.Add(1)
		go f.run(b)
	}
}

// awaitRetained returns when the client has been sent all that is retained, or as much as it
// takes without an answer: what it asks next is answered behind that, and many programs send a
// PINGREQ to learn that a topic has no retained message.
func (c *conn) awaitRetained() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.out.awaitsRetained {
		return
	}
	late := time.AfterFunc(retainedMax, func() { c.setAwaitsRetained(false) })
	defer late.Stop()
	for c.out.awaitsRetained && !c.life.isClosing() {
		c.changed.Wait()
	}
}

func (c *conn) setAwaitsRetained(awaits bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.awaitsRetained = awaits
	c.changed.Broadcast()
}

func (f *feed) run(b *Broker) {
	defer b.running.Done()
	defer b.feeds.Add(-1)
	warned := false
	for {
		next, hand, state := f.send(b)
		for _, o := range hand {
			b.cluster.Enqueue(f.s.ref, o.m, o.qos, true, o.ids, func() { f.answered(b) })
		}
		switch state {
		case feedOver:
			return
		case feedWaits:
			<-f.wake
		case feedPauses:
			time.Sleep(retainedPause)
		case feedReads:
			n, err := f.read(b, next)
			if err != nil && !warned && f.ctx.Err() == nil {
				b.log.Warn("some retained messages are unavailable and will be sent when their shards respond", "client", f.s.id, "filter", next[0].cursor.Filter, "err", err)
				warned = true
			}
			if err != nil && n == 0 {
				time.Sleep(retainedPause)
			}
		}
	}
}

// feedState is what a feed has to do next.
type feedState uint8

const (
	feedOver   feedState = iota
	feedWaits            // for the client
	feedPauses           // the queue has no room for a moment
	feedReads            // the next page
)

// next lists the subscriptions that the next page is for: those that nothing has been read for
// share one. Each takes a round trip, and clients subscribe to hundreds of filters at once.
func (f *feed) next() []*owing {
	n := 1
	for n < min(len(f.owed), beginsMax) && !f.owed[0].cursor.Begun && !f.owed[n].cursor.Begun {
		n++
	}
	return slices.Clone(f.owed[:n])
}

// read gets the next page of what is owed, and returns how many messages that are.
func (f *feed) read(b *Broker, next []*owing) (int, error) {
	ctx, cancel := context.WithTimeout(f.ctx, announceMax)
	defer cancel()
	bytes := max(min(pagesBytesMax/int(b.feeds.Load()), aheadBytesMax), pageBytesMin)
	parts := make([][]stored, len(next))
	errs := make([]error, len(next))
	var all sync.WaitGroup
	for i, of := range next {
		of.cursor.Bytes = max(bytes/len(next), 1)
		if i > 0 {
			all.Go(func() { parts[i], errs[i] = f.readOne(ctx, b, of) })
		}
	}
	parts[0], errs[0] = f.readOne(ctx, b, next[0])
	all.Wait()
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	n := 0
	for i, of := range next {
		n += len(parts[i])
		if !slices.Contains(f.owed, of) { // the subscription has ended
			continue
		}
		for _, o := range parts[i] {
			o.round = f.round
			f.page = append(f.page, o)
		}
	}
	return n, errors.Join(errs...)
}

func (f *feed) readOne(ctx context.Context, b *Broker, of *owing) ([]stored, error) {
	found, err := b.cluster.Retained(ctx, &of.cursor)
	var ids []uint32
	if of.sub.ID > 0 {
		ids = []uint32{of.sub.ID}
	}
	page := make([]stored, 0, len(found))
	for _, m := range found {
		if of.sub.NoLocal && m.Origin == f.s.id || !f.s.rights.Allow(auth.Receive, m.Topic) {
			continue
		}
		page = append(page, stored{&outgoing{m: m, ids: ids, qos: min(m.QoS, of.sub.QoS), retain: true, stored: true}, of, 0})
	}
	return page, err
}

// send sends what there is room for. hand has to be put into the session's queue.
func (f *feed) send(b *Broker) (next []*owing, hand []stored, state feedState) {
	s := f.s
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() {
		if state != feedReads && s.conn != nil && !f.coming() {
			s.conn.setAwaitsRetained(false)
		}
	}()
	now := time.Now()
	for {
		switch {
		case s.gone:
			return nil, nil, feedOver
		case len(f.page) > 0:
			o := f.page[0]
			queued := s.durable && o.qos > 0
			switch {
			case o.m.Expired(clock.Micros(now)), !f.current(o):
			case queued && o.m.Bytes() > b.cfg.QueueBytesMax:
				b.metrics.dropped.WithLabelValues("queue_full").Inc()
			case !f.room(b, o):
				return nil, hand, f.waits()
			case queued:
				f.handed[o.m.Topic] = o
				f.handedBytes += o.m.Bytes()
				f.answers++
				hand = append(hand, o)
			default:
				s.launch(b, s.conn, o.outgoing, now)
			}
			f.page = f.page[1:]
		case len(f.owed) > 0 && !f.owed[0].cursor.Done():
			f.page = nil // its array
			f.round++
			if len(f.heard) > heardMax && len(f.handed) == 0 {
				clear(f.heard) // what is read from now on is as new; at worst it comes twice
			}
			return f.next(), hand, feedReads
		case len(f.owed) > 0:
			f.owed = f.owed[1:]
		case len(f.handed) > 0:
			return nil, hand, f.waits()
		case f.expects:
			return nil, hand, feedWaits
		default:
			f.end()
			return nil, hand, feedOver
		}
	}
}

// end ends the feed; a later SUBSCRIBE begins another.
func (f *feed) end() {
	f.stop()
	f.s.feed = nil
}

// room reports whether o may be sent now. The feed is woken when that may have changed.
func (f *feed) room(b *Broker, o stored) bool {
	s, c := f.s, f.s.conn
	switch {
	case c == nil:
		return false
	case o.qos == 0:
	case s.durable: // half of the queue is for live ones
		_, same := f.handed[o.m.Topic]
		n, bytes := max(len(f.handed), int(s.last-min(s.have, s.last)))+s.unsent.Len()+len(s.sent), f.handedBytes+s.bytes
		return !same && n < max(b.cfg.QueueMax/2, 1) && (bytes < aheadBytesMax || bytes+o.m.Bytes() <= b.cfg.QueueBytesMax/2)
	case s.unsent.Len() > 0: // live ones go first
		return false
	case len(s.sent) >= int(c.sendWindow) || len(s.flight) >= spanMax || s.ahead >= aheadBytesMax:
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.progress = f.wake
	return !c.life.isClosing() && !c.life.isBroken() && c.out.pending() < aheadBytesMax
}

// waits says how to wait. What a durable session's queue has not brought, although all of it
// is here, did not fit: it is tried again.
func (f *feed) waits() feedState {
	if len(f.handed) == 0 || f.queueMoves() {
		return feedWaits
	}
	for _, o := range f.handed {
		f.page = append(f.page, o)
	}
	clear(f.handed)
	f.handedBytes = 0
	return feedPauses
}

// queueMoves reports whether more may come from a durable session's queue by itself.
func (f *feed) queueMoves() bool {
	s := f.s
	return f.answers > 0 || s.fetching || s.doubts || s.have < s.last
}

// coming reports whether what was handed to the queue will be sent without an answer of the client.
func (f *feed) coming() bool { return len(f.handed) > 0 && f.s.unsent.Len() == 0 && f.queueMoves() }

// answered is called when a message has passed the log of a durable session's shard. When all
// have, the queue is looked at if some are not here.
func (f *feed) answered(b *Broker) {
	s := f.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.answers--; f.answers == 0 && len(f.handed) > 0 {
		s.doubts = true
		s.fetch(b)
	}
	f.stir()
}

// stir lets the goroutine look whether there is room.
func (f *feed) stir() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// hear notes a live message, if it is the retained one of its topic.
func (f *feed) hear(m *session.Message, sent bool) {
	if f != nil && m.Retain {
		f.heard[m.Topic] = heard{f.round, maphash.Bytes(heardSeed, m.Payload), !sent}
	}
}

// current reports whether a retained message may be sent: not if it has come live. If another
// one has come live since the shard was asked, nobody knows which is newer, and the shard is
// asked again.
func (f *feed) current(o stored) bool {
	h, ok := f.heard[o.m.Topic]
	switch {
	case !ok:
		return true
	case !h.lost && h.sum == maphash.Bytes(heardSeed, o.m.Payload):
		return false
	case h.round < o.round:
		return true
	}
	if o.of.tries < triesMax { // else another live one is about to come
		f.owed = append(f.owed, &owing{sub: o.of.sub, cursor: session.Cursor{Filter: o.m.Topic, Client: f.s.id}, tries: o.of.tries + 1})
	}
	return false
}

// arrived reports whether an item of a durable session's queue may be sent.
func (f *feed) arrived(it *session.Item) bool {
	if f == nil || it.Message == nil {
		return true
	}
	o, ours := f.handed[it.Message.Topic]
	if !ours || !it.Retain || string(o.m.Payload) != string(it.Message.Payload) {
		f.hear(it.Message, true)
		return true
	}
	delete(f.handed, it.Message.Topic)
	f.handedBytes -= o.m.Bytes()
	return f.current(o)
}

// forget ends what is owed for a filter.
func (f *feed) forget(filter string) {
	if f == nil {
		return
	}
	f.owed = slices.DeleteFunc(f.owed, func(o *owing) bool { return o.sub.Filter == filter })
	f.page = slices.DeleteFunc(f.page, func(o stored) bool { return o.of.sub.Filter == filter })
	f.stir()
}
