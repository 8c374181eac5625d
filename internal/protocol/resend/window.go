package resend

import (
	"encoding/binary"

	"github.com/sluice-iot/sluice/telemetry"
)

// Message is one transmission of a message.
type Message struct {
	telemetry.Packet
	Key   telemetry.DupKey
	Retry bool // the DUP flag
}

// slot identifies the packet ID of a sender, and one element if the publish is an array.
func (m *Message) slot(packetID uint16) uint64 {
	const spread = 0x9e3779b97f4a7c15 // odd, so distinct senders stay distinct
	return m.Sender*spread ^ uint64(m.Position)<<16 ^ uint64(packetID)
}

// content identifies the sender, packet ID, topic and payload.
func (m *Message) content() uint64 {
	return binary.LittleEndian.Uint64(m.Key[8:]) ^ uint64(m.Topic)
}

// SlotKey returns a key for a log that cannot store the Packet. Its first half identifies the sender and the packet ID,
// and its second half the message.
func (m *Message) SlotKey() (key telemetry.DupKey) {
	binary.LittleEndian.PutUint64(key[:], m.slot(m.ID)<<1|1) // keys with a clear lowest bit have other meanings
	binary.LittleEndian.PutUint64(key[8:], m.content())
	return key
}

// Verdict says whether a message has been stored before.
type Verdict uint8

// The verdicts.
const (
	Unknown Verdict = iota // the window knows neither the packet ID nor an earlier connection of the sender
	New
	Repeat
)

// Window remembers the latest message of each packet ID and sender.
type Window struct {
	capacity int
	uses     table[use]    // by slot
	senders  table[sender] // by Packet.Sender
	resends  table[resent] // by content
}

// NewWindow returns a Window for the given number of messages.
func NewWindow(capacity int) *Window { return &Window{capacity: capacity} }

// use is the latest transmission under a packet ID.
type use struct {
	content    uint64
	connection int64
	sequence   uint32
	count      uint32 // of the sender's new messages at that time; 0 if it was moved from another window
}

// resent is the latest resend of a message. A node that was paused may still deliver an earlier transmission, even after
// the client has reused the packet ID.
type resent struct {
	connection      int64
	originalMissing bool
}

// Knows reports whether the window has a message with the sender and the packet ID of m.
func (w *Window) Knows(m *Message) bool { return w.uses.get(m.slot(m.ID)) != nil }

// Judge compares a message with the window, and changes nothing.
func (w *Window) Judge(m *Message) Verdict {
	if w.overtakenBy(m) != nil {
		return Repeat
	}
	if !m.Retry {
		return New
	}
	u := w.uses.get(m.slot(m.ID))
	s := w.senders.get(m.Sender)
	switch {
	case u == nil && (s == nil || s.knowsOnly(m.Connection)):
		return Unknown
	case u == nil || u.content != m.content():
		return New
	case s != nil && s.hasAcknowledgement(u, m):
		return New
	}
	return Repeat
}

// overtakenBy returns the resend of m that a later connection has already delivered, or nil.
func (w *Window) overtakenBy(m *Message) *resent {
	r := w.resends.get(m.content())
	if r == nil || m.Connection >= r.connection || !m.Retry && !r.originalMissing {
		return nil
	}
	return r
}

// Record adds a message to the window. isNew says whether the caller stores it.
func (w *Window) Record(m *Message, isNew bool) {
	if r := w.overtakenBy(m); r != nil {
		r.originalMissing = r.originalMissing && m.Retry
		return
	}
	if m.Retry {
		r := w.resends.put(m.content(), w.capacity)
		r.connection = m.Connection
		r.originalMissing = r.originalMissing || isNew
	}
	s := w.senders.put(m.Sender, w.capacity)
	w.releaseObsolete(m, s)
	u := w.uses.put(m.slot(m.ID), w.capacity)
	if isNew {
		s.add(m, u)
	}
	*u = use{content: m.content(), connection: m.Connection, sequence: m.Sequence, count: s.current.count}
}

// releaseObsolete makes a busy sender displace its own acknowledged messages, instead of those of other senders.
func (w *Window) releaseObsolete(m *Message, s *sender) {
	if len(w.uses.entries) < w.capacity {
		return
	}
	slot := m.slot(m.ID - inFlightMax - 2) // the counter skips 0, and s does not include m yet
	if u := w.uses.get(slot); u != nil && s.hasAcknowledgement(u, m) {
		w.uses.evictNext(slot)
	}
}

// Len returns the number of remembered messages.
func (w *Window) Len() int { return len(w.uses.entries) }

// Take adds the n newest messages of another window, whose devices move to this one.
func (w *Window) Take(from *Window, n int) {
	for key, moved := range from.uses.newest(n) {
		u := w.uses.put(key, w.capacity)
		if moved.connection > u.connection || moved.connection == u.connection && !after(u.sequence, moved.sequence) {
			*u = *moved
			u.count = 0 // the counts of different windows are not comparable
		}
	}
	for key, moved := range from.senders.newest(n) {
		w.senders.put(key, w.capacity).merge(moved)
	}
	for key, moved := range from.resends.newest(n) {
		*w.resends.put(key, w.capacity) = *moved
	}
}
