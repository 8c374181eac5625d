package resend

import "github.com/sluice-iot/sluice/internal/lib/wire"

// Snapshot is a copy of a Window that can be encoded while the Window changes.
type Snapshot struct {
	uses    table[use]
	senders table[sender]
	resends table[resent]
}

// Snapshot copies the window.
func (w *Window) Snapshot() *Snapshot {
	return &Snapshot{w.uses.snapshot(), w.senders.snapshot(), w.resends.snapshot()}
}

// Append appends the encoding of FORMAT.md. An empty window has no bytes, so earlier releases can read a snapshot until
// the first message has a packet.
func (s *Snapshot) Append(b []byte) []byte {
	if len(s.uses.entries) == 0 {
		return b
	}
	b = appendTable(b, &s.uses, (*use).append)
	b = appendTable(b, &s.senders, (*sender).append)
	return appendTable(b, &s.resends, (*resent).append)
}

// Decode fills an empty window from the rest of r, which reports any error.
func (w *Window) Decode(r *wire.Reader) {
	if r.Len() == 0 {
		return
	}
	decodeTable(r, &w.uses, w.capacity, (*use).decode)
	decodeTable(r, &w.senders, w.capacity, (*sender).decode)
	decodeTable(r, &w.resends, w.capacity, (*resent).decode)
}

func appendTable[T any](b []byte, t *table[T], appendValue func(*T, []byte) []byte) []byte {
	b = wire.AppendUint(b, uint64(len(t.entries)))
	for key, value := range t.newest(len(t.entries)) {
		b = wire.AppendUint(b, key)
		b = appendValue(value, b)
	}
	return b
}

func decodeTable[T any](r *wire.Reader, t *table[T], capacity int, decodeValue func(*T, *wire.Reader)) {
	const entryBytesMin = 3
	for range r.Count(entryBytesMin) {
		decodeValue(t.put(r.Uint(), capacity), r)
	}
}

func (u *use) append(b []byte) []byte {
	b = wire.AppendUint(b, u.content)
	b = wire.AppendInt(b, u.connection)
	b = wire.AppendUint(b, uint64(u.sequence))
	return wire.AppendUint(b, uint64(u.count))
}

func (u *use) decode(r *wire.Reader) {
	u.content = r.Uint()
	u.connection = r.Int()
	u.sequence = uint32(r.Uint())
	u.count = uint32(r.Uint())
}

func (s *sender) append(b []byte) []byte {
	for _, c := range [...]*connection{&s.current, &s.previous} {
		b = wire.AppendInt(b, c.start)
		b = wire.AppendUint(b, uint64(c.count))
		b = wire.AppendUint(b, uint64(c.acknowledged))
		b = wire.AppendUint(b, uint64(c.firstLostID))
	}
	return b
}

func (s *sender) decode(r *wire.Reader) {
	for _, c := range [...]*connection{&s.current, &s.previous} {
		c.start = r.Int()
		c.count = uint32(r.Uint())
		c.acknowledged = uint32(r.Uint())
		c.firstLostID = uint16(r.Uint())
	}
}

func (e *resent) append(b []byte) []byte {
	b = wire.AppendInt(b, e.connection)
	return wire.AppendBool(b, e.originalMissing)
}

func (e *resent) decode(r *wire.Reader) {
	e.connection = r.Int()
	e.originalMissing = r.Bool()
}
