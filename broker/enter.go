package broker

import (
	"context"
	"errors"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// Queued implements pubsub.Local.
func (b *Broker) Queued(ref session.Ref, it *session.Item, last uint64) {
	if s := b.sessions.find(ref, last); s != nil {
		if behind := s.queued(b, it, last); it != nil && it.Message != nil {
			s.slow(b, it.Message, behind)
		}
	}
}

// connectSession takes the client's session in its shard; the gate is locked when it
// succeeds.
func (b *Broker) connectSession(ctx context.Context, c *conn, arrived time.Time) packets.Code {
	op := session.Connect{Client: c.client, Identity: c.identity.Name, Clean: c.clean, Durable: c.durable(), Expiry: c.expiry.Microseconds(),
		QueueMax: b.cfg.QueueMax, QueueBytes: b.cfg.QueueBytesMax, QueueAge: b.cfg.SessionExpiryMax.Microseconds(),
		Will: c.will, WillDelay: int64(c.willDelay) * 1_000_000, Proof: c.identity.Proof, OverflowBytes: b.cfg.QueueOverflowBytes}
	op.Waited = time.Since(arrived).Microseconds() // a CONNECT that has queued must not take over a later one
	b.openSender(c)
	op.Sender = c.sender
	wait := b.cfg.ConnectTimeout
	var late func(session.Connected, error)
	if c.mayBeEarly() {
		wait, late = min(earlyAfter, wait/2), c.settle
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	b.sessions.expect(c.client)
	got, err := b.cluster.Connect(waiting, op, late)
	if errors.Is(err, session.ErrIdentity) && c.identity.Name != "" && b.endNameless(waiting, c.client) == nil {
		got, err = b.cluster.Connect(waiting, op, late)
	}
	if late != nil && waiting.Err() != nil && errors.Is(err, waiting.Err()) { // settle will be called
		return b.connectEarly(ctx, c)
	}
	if errors.Is(err, session.ErrFenced) && b.admitOvertaken(c) {
		return packets.CodeSuccess
	}
	if err != nil {
		b.sessions.arrived(c.client)
		return b.connectCode(c, err)
	}
	c.lockGate()
	c.resume(&got)
	return packets.CodeSuccess
}

// endNameless ends the session of a client id if it was made without an identity, and drops what is in it:
// whoever has proven to be somebody is not kept out by a client that has proven nothing. A session of
// another identity stays. The operations are those of any client, so that every version of a node
// has the same state afterwards.
func (b *Broker) endNameless(ctx context.Context, client string) error {
	got, err := b.cluster.Connect(ctx, session.Connect{Client: client, Clean: true}, nil)
	if err == nil {
		b.cluster.Disconnect(session.Ref{Client: client, Epoch: got.Epoch}, false, 0, 0, 0)
		b.log.Debug("authenticated client took over an anonymous session", "client", client)
	}
	return err
}

// resume notes what the shard says of the session of c.
func (c *conn) resume(got *session.Connected) {
	c.ref = session.Ref{Client: c.client, Epoch: got.Epoch}
	c.resumed = got
	c.will = nil // the shard's from now on
}

// enter makes the session of c the one of its client id on this node, and reports
// whether it continues an earlier one. The connection that had the id here is told
// and ends. The gate is held.
func (b *Broker) enter(c *conn) (present bool) {
	got := c.resumed
	c.resumed = nil
	s := &live{ref: c.ref, id: c.client, login: &c.login, durable: c.durable(),
		have: got.First - 1, last: got.Last, again: got.Sent}
	c.session = s
	if c.left { // see admitOvertaken
		s.gone = true
		return false
	}
	if old := b.sessions.get(c.client); old != nil {
		if old.ref.Epoch > c.ref.Epoch && !c.early { // a later CONNECT was faster
			b.sessions.arrived(c.client)
			s.gone = true
			c.replace()
			return got.Present
		}
		b.takeOver(old)
	}
	b.sessions.put(s)
	heard := b.sessions.arrived(c.client)
	s.mu.Lock()
	s.last = max(s.last, heard.last)
	s.mu.Unlock()
	if heard.givenUp && c.ref.Epoch > 0 {
		b.cluster.Attach(c.ref)
	}
	for i := range got.Subs {
		s.subscribe(b, got.Subs[i])
		b.watchSys(got.Subs[i].Filter)
	}
	for _, id := range got.Received {
		if s.receiving == nil {
			s.receiving = map[uint16]bool{}
		}
		s.receiving[id] = true
	}
	return got.Present
}

// takeOver ends a session here whose client has connected again.
func (b *Broker) takeOver(s *live) {
	s.mu.Lock()
	c := s.conn
	s.fenced = true // begin ends a connection that is not attached yet
	s.mu.Unlock()
	if c != nil {
		c.replace()
	}
	s.end(b)
	b.sessions.remove(s)
}

// Fence implements pubsub.Local.
func (b *Broker) Fence(ref session.Ref) {
	s := b.sessions.get(ref.Client)
	if s == nil {
		return
	}
	if c := s.fence(ref.Epoch); c != nil {
		c.replace()
	}
}

// drainWillDelay is how long a node that stops lets its clients find another one
// before their wills are sent.
const drainWillDelay = 5 * time.Second

// leave tells the shard of c's session that its connection ended. The gate is held.
func (b *Broker) leave(c *conn) {
	b.releaseIfIdle(c)
	if c.left || c.ref.Epoch == 0 && !c.early {
		return
	}
	c.left = true
	delay, wire := time.Duration(0), uint64(0)
	if b.draining.Load() {
		delay = drainWillDelay
	}
	switch s := c.session; {
	case s != nil:
		wire = s.end(b)
		b.sessions.remove(s)
	case c.resumed != nil:
		wire = c.resumed.Sent
	}
	if c.ref.Epoch == 0 {
		return // the shard has not answered yet; settle gives the session back
	}
	b.cluster.Disconnect(c.ref, !c.goodbye, delay, min(c.expiry, b.cfg.SessionExpiryMax), wire)
}

// durable reports whether the session of c is kept in its shard.
func (c *conn) durable() bool { return !c.clean || c.version == 5 && c.expiry > 0 }
