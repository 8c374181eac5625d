package readings

import (
	"encoding/binary"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// The dedup window of a device holds at least what one connection may have in
// flight (the broker's receive maximum), and lets go of older messages once the
// device has moved on: what is in flight on a live connection is answered or
// cut off within the commit deadline (10 s), and the window of a device that is
// away does not age. A publish may be an array, so that a window whose messages
// are small may hold many more of them than a connection holds publishes.
const (
	windowMessagesMin = 64          // kept whatever their age
	windowAge         = 120_000_000 // microseconds of receive time
	windowMessages    = 1024        // kept whatever their size, within windowAge
	windowMessagesMax = 16 * 1024   // one array of the largest kind (telemetry.MessagesMax)
	windowWordsMax    = 64 * 1024   // one for each reading, two for each message
	// windowAhead is how far ahead of its receipt a time may be to move passed. Behind one message with the year 2106,
	// everything that a device ever sends would be looked for in the store. Later times are always looked for.
	windowAhead = 31 * 24 * 3600 * 1_000_000 // microseconds
)

// window remembers a device's latest messages: their times and the identities of their readings.
//
// Invariants: messages > 0 implies latest >= max(time of the messages), and
// that is brought down to it now and then; index, when there is one, holds place(time, identity) of every reading;
// passed >= time of every message that has left the window, but for those that windowAhead leaves out, see passedBy.
type window struct {
	packed
	latest int64
	passed int64
	index  *index
}

const (
	windowCountBits = 11 // telemetry.SensorsMax per message at most
	windowCountMask = 1<<windowCountBits - 1
	// A window of more messages than this gets an index the first time that it
	// must be searched, and loses it when it has shrunk to half: a search along
	// 128 messages costs about as much as looking up the readings of one.
	windowIndexFrom = 128
)

// mayHold reports whether a message of time t may be in the window at all. A
// device whose clock moves forward never gets past it.
func (w *window) mayHold(t int64) bool { return w.messages > 0 && t <= w.latest }

// repeated marks in seen which of the identities of a message at time t are in the
// window already, and reports whether any is.
func (w *window) repeated(c *codec, t int64, identities []uint64, seen []bool) bool {
	if w.messages > windowIndexFrom {
		return w.lookup(c, t, identities, seen)
	}
	return w.search(c, t, identities, seen)
}

// search is repeated without an index.
func (w *window) search(c *codec, t int64, identities []uint64, seen []bool) bool {
	found := false
	s := &c.scan
	for s.begin(&w.packed, c.shapes); s.nextAt(t); {
		s.load()
		for _, r := range s.readings {
			h := r.identity()
			for k, want := range identities {
				if h == want {
					seen[k], found = true, true
				}
			}
		}
	}
	return found
}

// coarseShift makes a time of receipt about a second coarse, see coarsened.
const coarseShift = 20

// coarsened is the time of receipt as a window keeps it: the next one that lies a multiple of
// 1<<coarseShift microseconds from the message's own time. It is never earlier, so no message leaves sooner for it.
func coarsened(time, received int64) int64 { return received + (time-received)&(1<<coarseShift-1) }

// push adds a message and lets old ones go. A view that shares the window keeps those that it sees, see packed.
func (w *window) push(c *codec, m *message, shared bool) {
	if w.index != nil {
		w.index.enter(m)
	}
	now := m.received
	if c.coarse {
		m.received = coarsened(m.time, now)
	}
	moved := w.add(c, m, shared)
	m.received = now
	if w.messages == 1 || m.time > w.latest {
		w.latest = m.time
	} else if moved && m.time < w.latest {
		w.latest = w.maxTime(c)
	}
	if w.messages <= windowMessagesMin {
		return
	}
	s := &c.scan
	for s.begin(&w.packed, c.shapes); w.messages > windowMessagesMin && s.next() && (c.short || w.over(s.received, now)); {
		w.release(s)
	}
	if w.index != nil && (w.messages <= windowIndexFrom/2 || w.index.full()) {
		w.index = nil
	}
}

// over reports whether the oldest of more than windowMessagesMin messages, received at oldest, may go.
func (w *window) over(oldest, received int64) bool {
	return received-oldest > windowAge || w.messages > windowMessagesMax ||
		w.messages > windowMessages && 2*w.messages+w.readings > windowWordsMax
}

// Newest returns an upper bound on the times of a device's readings, except for those beyond windowAhead.
func (s *State) Newest(dev uint32) int64 {
	w := s.windows.Peek(dev)
	return max(w.latest, w.passed)
}

// passedBy reports whether an equal message may have left the window.
func (w *window) passedBy(t, received int64) bool {
	return t <= w.passed || t > received+windowAhead
}

// pass records that the window no longer recognizes a message.
func (w *window) pass(m *message) {
	if m.time <= m.received+windowAhead {
		w.passed = max(w.passed, m.time)
	}
}

// release lets go of the oldest message, which s has just read.
func (w *window) release(s *scan) {
	w.pass(&s.message)
	if w.index != nil {
		w.index.remove(s)
	}
	w.drop(s)
}

func (w *window) maxTime(c *codec) int64 {
	s := &c.scan
	s.begin(&w.packed, c.shapes)
	s.next()
	latest := s.time
	for s.next() {
		latest = max(latest, s.time)
	}
	return latest
}

// assume sets passed, for a device whose messages have been leaving the window since before passed was kept. seen is
// when the device was last heard. Its clock may be ahead.
func (w *window) assume(c *codec, seen int64) {
	w.passed = 0
	if w.messages >= windowMessagesMin { // with fewer, none has left
		w.passed = min(max(seen, w.maxTime(c)), seen+windowAhead)
	}
}

// append writes the messages with the identities of their readings, which mean the same in every shard and version.
func (w *window) append(b []byte, s *scan, shapes [][]uint64) []byte {
	b = wire.AppendUint(b, uint64(w.messages))
	for s.begin(&w.packed, shapes); s.next(); {
		s.load()
		b = wire.AppendInt(b, s.time)
		b = wire.AppendUint(b, uint64(s.received)<<windowCountBits|uint64(len(s.readings)))
		for _, r := range s.readings {
			b = binary.LittleEndian.AppendUint64(b, r.identity())
		}
	}
	return b
}

// decode reads what append has written. sensors are those that the device may have.
func (w *window) decode(c *codec, r *wire.Reader, sensors []column) {
	p := packed{bytes: c.restored[:0]}
	m := &c.scan.message
	for range r.Count(2) {
		t, head := r.Int(), r.Uint()
		words := r.Bytes(8 * int(head&windowCountMask))
		if len(words) == 0 {
			r.Fail()
			return
		}
		m.time, m.received, m.readings = t, int64(head>>windowCountBits), m.readings[:0]
		for ; len(words) > 0; words = words[8:] {
			m.readings = append(m.readings, reading{column{scale: asIdentity}, int64(binary.LittleEndian.Uint64(words))})
		}
		c.name(m.readings, sensors)
		p.add(c, m, false)
		if p.messages == 1 || t > w.latest {
			w.latest = t
		}
	}
	if c.restored = p.bytes; p.messages > 0 {
		c.follow(&p, m)
		p.bytes = slices.Grow([]byte(nil), len(p.bytes)+len(p.bytes)/slackShare)[:len(p.bytes)]
		copy(p.bytes, c.restored)
		w.packed = p
	}
}

// putBack takes the times of receipt back to now, and returns the latest of the
// others, 0 if there is none. The order of the messages, by which they are let go, stays.
func (w *window) putBack(c *codec, now int64) (seen int64) {
	w.passed = min(w.passed, now+windowAhead)
	var fresh packed
	var s scan
	for s.begin(&w.packed, c.shapes); s.next(); {
		s.load()
		if s.received > now {
			s.received = now
		} else {
			seen = max(seen, s.received)
		}
		fresh.add(c, &s.message, false)
	}
	w.packed = fresh
	return seen
}
