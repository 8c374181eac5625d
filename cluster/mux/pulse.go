package mux

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/tick"
)

var errSilent = errors.New("peer is not responding")

// looksPerPing is how often silence is judged between two pings, once an answer is overdue: a peer is
// announced a twentieth of a second after SilentAfter, not at the next ping.
const looksPerPing = 10

// lateParts is the part of a ping interval by which a look has to be late before
// peers are excused: a busy machine is always late by a little.
const lateParts = 5

// pulse pings every peer, sends heartbeats, judges silence, and expires raft calls.
func (m *Mux) pulse() {
	ticker := tick.New(m.cfg.PingInterval / looksPerPing)
	defer ticker.Stop()
	ping := m.now() + int64(tick.Until(m.cfg.PingInterval))
	for round := 0; ; {
		select {
		case <-m.done:
			return
		case <-ticker.Next():
		}
		now, late := m.now(), ticker.Late()
		pings := now >= ping
		if pings {
			round, ping = round+1, now+int64(tick.Until(m.cfg.PingInterval))
			m.keepAlive(round)
		}
		spare := time.Duration(ping - now) // until there is something to do
		for _, c := range m.connections() {
			if late > m.cfg.PingInterval/lateParts {
				c.excuse(int64(late), now)
			}
			m.judge(c, now)
			if pings {
				c.expire(now)
			}
			if !c.dialed {
				continue
			}
			spare = min(spare, m.cfg.QuietAfter-time.Duration(now-c.heard.Load()))
			if pings {
				c.ping(now)
			}
		}
		ticker.Rest(spare)
	}
}

// excuse takes the time in which this process did not run (it was paused, or the
// machine is busy) out of a peer's silence.
func (c *conn) excuse(late, now int64) {
	heard := c.heard.Load()
	c.heard.CompareAndSwap(heard, min(heard+late, now)) // or else it was heard of right now
}

// GiveUp ends the connection to a peer that is quiet, before DeadAfter does:
// somebody else holds the peer for gone, too. What waits for its answers fails
// now, and can be sent to its successor. A connection that is heard of is kept.
func (m *Mux) GiveUp(peer string) {
	for _, c := range m.connections() {
		if c.dialed && c.peer == peer && c.quiet.Load() {
			c.fail(errSilent)
		}
	}
}

// judge announces silence and its end, and closes what was silent for too long.
// The acceptor only closes: it does not ping.
func (m *Mux) judge(c *conn, now int64) {
	quiet := time.Duration(now - c.heard.Load())
	switch {
	case quiet > m.cfg.DeadAfter:
		c.fail(errSilent)
	case !c.dialed:
	case quiet > m.cfg.SilentAfter:
		c.quiet.Store(true)
		if !c.silent.Swap(true) {
			m.logger.Warn("peer is not responding", "peer", c.peer, "dur", quiet)
			m.emit(Event{Peer: c.peer, Kind: Silent})
		}
	case quiet > m.cfg.QuietAfter:
		if !c.quiet.Swap(true) {
			m.emit(Event{Peer: c.peer, Kind: Quiet})
		}
	default:
		silent := c.silent.Swap(false)
		if c.quiet.Swap(false) || silent {
			m.emit(Event{Peer: c.peer, Kind: Up})
		}
	}
}

// Vitals is what a node says of itself whenever it is pinged.
type Vitals struct {
	Clock int64  // its machine's clock, in microseconds since 1970; 0 if it does not say
	State uint64 // what the application wants the others to know at once
}

// Heard is the Vitals of a peer, with when it said so.
type Heard struct {
	Vitals
	At        time.Time // the middle of the round trip
	RoundTrip time.Duration
}

// Vitals is what a peer has said of itself last; false without a connection or before its
// first answer. An older node says nothing, which is the zero Vitals.
func (m *Mux) Vitals(peer string) (Heard, bool) {
	c := m.connected(peer)
	if c == nil {
		return Heard{}, false
	}
	h := c.vitals.Load()
	if h == nil {
		return Heard{}, false
	}
	return *h, true
}

const (
	pingBytes   = 8              // when it was sent
	vitalsBytes = pingBytes + 16 // and room for the peer's Vitals, which an older one sends back as it is

	// clockKeep is for how long an answer that came quickly says more about a clock than later
	// ones that were slower.
	clockKeep = 3 * time.Second
)

func (c *conn) ping(now int64) {
	f := c.m.frames.get(vitalsBytes)
	f.buf = binary.LittleEndian.AppendUint64(f.buf, uint64(now))
	f.buf = append(f.buf, make([]byte, vitalsBytes-pingBytes)...)
	// A full control queue on a connection that moves nothing ends by silence.
	_ = c.request(header{kind: kindPing}, f, nil, false)
}

// answerPing repeats what the peer has sent, and fills in the room that it leaves.
func (c *conn) answerPing(h header, body []byte) {
	f := c.m.frames.get(len(body))
	f.buf = append(f.buf, body...)
	if tell := c.m.cfg.Vitals; tell != nil && len(body) == vitalsBytes {
		v := tell()
		at := len(f.buf) - (vitalsBytes - pingBytes)
		binary.LittleEndian.PutUint64(f.buf[at:], uint64(v.Clock))
		binary.LittleEndian.PutUint64(f.buf[at+8:], v.State)
	}
	c.respond(h, f)
}

// rttShare: the smoothed round trip moves an eighth of the way (RFC 6298).
const rttShare = 8

func (c *conn) pong(body []byte) error {
	if len(body) != vitalsBytes {
		return fmt.Errorf("ping of %d bytes: %w", len(body), errSpoke)
	}
	sent := int64(binary.LittleEndian.Uint64(body))
	c.echoed.Store(sent)
	took := max(c.m.now()-sent, 1)
	c.hear(Vitals{int64(binary.LittleEndian.Uint64(body[pingBytes:])), binary.LittleEndian.Uint64(body[pingBytes+8:])}, time.Duration(took))
	rtt := took
	if old := c.rtt.Load(); old != 0 {
		rtt = old + (rtt-old)/rttShare
	}
	c.rtt.Store(max(rtt, 1))
	c.m.metrics.rtt.WithLabelValues(c.peer).Set(time.Duration(rtt).Seconds())
	return nil
}

// hear keeps what the peer says of itself, with the quicker one of the latest looks at its
// clock, unless that has moved in between.
func (c *conn) hear(v Vitals, took time.Duration) {
	next := Heard{Vitals: v, At: time.Now().Add(-took / 2), RoundTrip: took}
	if old := c.vitals.Load(); old != nil && old.RoundTrip < took && next.At.Sub(old.At) < clockKeep {
		moved := time.Duration(v.Clock-old.Clock)*time.Microsecond - next.At.Sub(old.At)
		if moved.Abs() <= (old.RoundTrip+took)/2 {
			next.Clock, next.At, next.RoundTrip = old.Clock, old.At, old.RoundTrip
		}
	}
	c.vitals.Store(&next)
}
