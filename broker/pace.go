package broker

import (
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// A subscriber for which more than half of what may wait for it waits slows down who publishes
// to it, before anything has to be dropped. The message that has arrived is not delayed, its
// publisher's next ones are, whatever their quality of service. Telemetry never waits for a reader.

const (
	// pauseMax is the longest pause at a time.
	pauseMax = time.Second
	// While a subscriber is behind, it is looked at again after a quarter of the time that a
	// message waits for it, within these bounds: half of its queue is there to go on with.
	lookMin = 5 * time.Millisecond
	lookMax = 250 * time.Millisecond

	// slowedMax is how many publishers a subscriber slows down at a time. Of more, each does little.
	slowedMax = 32

	// stuckAfter is how long a subscriber may take nothing until nobody waits for it any more.
	stuckAfter = 5 * time.Second

	// Nobody is slowed down to less than a thousand messages and 256 KiB per second: then the
	// subscriber is too slow, and loses messages. What was sent faster is made up for, but for
	// owedMax at most: a publish must not come near its commit deadline.
	pauseMessage = time.Millisecond
	pauseKiB     = 4 * time.Millisecond
	owedMax      = 4 * time.Second

	// handedMax is how much of a connection's messages may be on its way through the logs of
	// shards: their queues are known to be full only afterwards. It is a commit's worth, and
	// handedPaced while the connection is slowed down.
	handedMax   = 1 << 20
	handedPaced = 64 << 10

	// smallBytesMax is up to which length alarms and commands are not slowed down.
	smallBytesMax = 4 << 10

	// poolBytesMax is what the subscribers of a node may have in memory beyond their shares.
	poolBytesMax = 64 << 20
)

// pace is how a connection is slowed down.
type pace struct {
	until       time.Duration // since the start of the broker
	creditUntil time.Duration // the same: no pause is longer, what was sent has taken its time then
	timerArmed  bool          // a timer ends the pause
}

// pausedLocked reports whether p has to wait for those who read it.
func (c *conn) pausedLocked(p *publish) bool {
	if !p.forwardOnly || p.answerOnly || c.life.isFinishing() || len(p.Payload) <= smallBytesMax && p.urgent() {
		return false
	}
	limit := int64(handedMax)
	if c.in.pace != nil {
		now := c.b.elapsed()
		if left := c.in.pace.until - now; left > 0 {
			if !c.in.pace.timerArmed {
				c.in.pace.timerArmed = true
				time.AfterFunc(left, c.pauseOver)
			}
			return true
		}
		if now-c.in.pace.until < pauseMax {
			limit = handedPaced
		}
	}
	return c.in.forwardedBytes > 0 && c.in.forwardedBytes+p.bytes > limit // its end wakes the pump
}

func (c *conn) pauseOver() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.in.pace.timerArmed = false; c.in.waiting.n > 0 {
		c.startPumpLocked()
	}
}

// handLocked counts a message that is handed over.
func (c *conn) handLocked(p *publish) {
	c.in.forwardedBytes += p.bytes
	if c.in.pace != nil {
		now := c.b.elapsed()
		c.in.pace.creditUntil = min(max(c.in.pace.creditUntil, now)+pauseMessage+time.Duration(p.bytes)*pauseKiB>>10, now+owedMax)
	}
}

// Pause slows down a client of this node; false when it is not here.
func (b *Broker) Pause(client string, d time.Duration) bool {
	s := b.sessions.get(client)
	if s == nil {
		return false
	}
	s.mu.Lock()
	c := s.conn
	s.mu.Unlock()
	if c == nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := b.elapsed()
	if c.in.pace == nil {
		c.in.pace = &pace{creditUntil: now + pauseMax}
	}
	c.in.pace.until = max(c.in.pace.until, min(now+min(d, pauseMax), c.in.pace.creditUntil))
	return true
}

func (b *Broker) pause(client string, d time.Duration) {
	if !b.Pause(client, d) {
		b.cluster.Pause(client, d)
	}
}

// slow slows down who published m for a session that is behind, until it is not any more.
func (s *live) slow(b *Broker, m *session.Message, behind time.Duration) {
	if behind <= 0 || m.Origin == "" || !telemetry.ParseTopic(m.Topic).Custom() {
		return
	}
	s.mu.Lock()
	first := s.slowed == nil
	if first {
		s.slowed = map[string]struct{}{}
	}
	if len(s.slowed) < slowedMax {
		s.slowed[m.Origin] = struct{}{}
	}
	s.mu.Unlock()
	look := min(max(behind/4, lookMin), lookMax)
	b.pause(m.Origin, 2*look)
	if first {
		time.AfterFunc(look, func() { s.lookBehind(b) })
	}
}

func (s *live) lookBehind(b *Broker) {
	s.mu.Lock()
	behind := s.behind(b, b.elapsed())
	slowed := s.slowed
	if behind == 0 {
		s.slowed = nil
	}
	clients := slices.Collect(maps.Keys(slowed))
	s.mu.Unlock()
	if behind == 0 {
		return
	}
	look := min(max(behind/4, lookMin), lookMax)
	for _, client := range clients {
		b.pause(client, 2*look)
	}
	time.AfterFunc(look, func() { s.lookBehind(b) })
}

// behind is how long messages wait for the client, if more than half of what may wait does; 0 if it
// takes nothing at all. s.mu is held.
func (s *live) behind(b *Broker, now time.Duration) time.Duration {
	if s.conn == nil {
		return 0
	}
	n := int(s.last-min(s.have, s.last)) + s.unsent.Len() + len(s.sent)
	if 2*n > b.cfg.QueueMax || 2*s.bytes > b.cfg.QueueBytesMax {
		if len(s.flight) == 0 {
			return 0
		}
		oldest := s.flight[0].at
		if now-max(oldest, s.moved) > stuckAfter {
			return 0
		}
		return max(now-oldest, 1)
	}
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	return s.conn.behindLocked(now)
}

// behindLocked is the same for what waits for the socket.
func (c *conn) behindLocked(now time.Duration) time.Duration {
	waits := c.out.unwritten()
	if 2*waits <= c.b.cfg.OutBytesMax || c.life.isBroken() || c.out.writing && now-c.out.writeBegan > stuckAfter {
		return 0
	}
	portion := c.out.lastWrite
	if c.out.writing {
		portion = max(portion, now-c.out.writeBegan)
	}
	return max(portion*time.Duration(max(waits/portionBytes, 1)), 1)
}
