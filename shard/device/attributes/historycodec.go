package attributes

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// VersionHistory is the version of the snapshot part that includes the history.
const VersionHistory = 3

// packedHistory is a header, followed by a history in the encoding of snapshots. It takes a third of the memory of the
// decoded form, and has no pointers for the garbage collector to follow. Nil is no history.
//
// extend changes it in place, so the strings that unpack returns must not be kept.
type packedHistory []byte

// The offsets of the header's fields, each a uint16. historyBytesMax bounds their values.
const (
	headerEstimate     = 2 * iota // history.bytes
	headerLastTimeline            // offset, or 0 without timelines
	headerFinalRun                // offset
	headerBytes
)

func (p packedHistory) header(field int) int { return int(p[field]) | int(p[field+1])<<8 }

func setHeader(b []byte, field, value int) { binary.LittleEndian.PutUint16(b[field:], uint16(value)) }

// bytes is history.bytes.
func (p packedHistory) bytes() int {
	if p == nil {
		return 0
	}
	return p.header(headerEstimate)
}

// has reports whether an attribute has a timeline.
func (p packedHistory) has(name string) bool {
	if p == nil || !bytes.Contains(p, []byte(name)) {
		return false
	}
	h := p.unpack()
	return h.index(name) >= 0
}

func (p packedHistory) unpack() history {
	if p == nil {
		return history{}
	}
	return decodeHistory(wire.NewReader(p[headerBytes:]))
}

func (h *history) pack() packedHistory {
	if len(h.timelines) == 0 && h.forgotten == 0 {
		return nil
	}
	return h.encode()
}

// packBuffer holds a typical history on the stack.
const packBuffer = 256

func (h *history) encode() packedHistory {
	b := make([]byte, headerBytes, packBuffer)
	setHeader(b, headerEstimate, h.bytes())
	b = wire.AppendUint(wire.AppendInt(b, h.forgotten), uint64(len(h.timelines)))
	for _, t := range h.timelines {
		setHeader(b, headerLastTimeline, len(b))
		b = append(wire.AppendString(b, t.name), byte(t.origin))
		b = wire.AppendUint(b, uint64(len(t.runs)))
		for _, r := range t.runs {
			setHeader(b, headerFinalRun, len(b))
			b = r.append(b)
		}
	}
	return append(packedHistory(nil), b...)
}

// begin records the first change of a device, from old to a. It reports false unless that gives a timeline of two runs, within
// a limit of bytes.
func (p *packedHistory) begin(name string, a, old *attribute, time int64, limit int) bool {
	h := history{timelines: []timeline{{name, old.origin, []run{
		{from: old.since, last: max(old.since, min(old.time, time)), value: old.value},
		{from: time, last: time, value: a.value},
	}}}}
	if time < old.since || h.bytes() > limit {
		return false
	}
	*p = h.encode()
	a.since = time
	return true
}

// hasOnly reports whether the history consists of the timeline of one attribute.
func (p packedHistory) hasOnly(name string) bool {
	if p == nil {
		return false
	}
	in := wire.NewReader(p[headerBytes:])
	return in.Int() == 0 && in.Uint() == 1 && borrowString(in) == name
}

const (
	tailBuffer = 64 // holds two typical runs on the stack
	spareBytes = 48 // leave room for three more
)

// extend records the change from old to a without unpacking. It reports false unless the change merely appends a run to
// the last timeline, within a limit of bytes.
func (p *packedHistory) extend(name string, a, old *attribute, time int64, limit int) bool {
	const oneByteMax = 127 // of a varint
	estimate := p.bytes() + runBytes + len(a.value)
	if *p == nil || p.header(headerLastTimeline) == 0 || estimate > limit {
		return false
	}
	in := wire.NewReader((*p)[p.header(headerLastTimeline):])
	if borrowString(in) != name {
		return false
	}
	start := origin(in.Byte())
	countAt, finalAt := len(*p)-in.Len(), p.header(headerFinalRun)
	final := decodeRun(wire.NewReader((*p)[finalAt:]))
	if in.Uint() >= oneByteMax || time < max(final.from, final.last) || final.value == a.value {
		return false
	}
	final.last = max(final.last, min(old.time, time))
	tail := final.append(make([]byte, 0, tailBuffer))
	addedAt := finalAt + len(tail)
	tail = run{from: time, last: time, value: a.value, bounded: final.bounded}.append(tail)
	b := (*p)[:finalAt]
	if size := finalAt + len(tail); size > cap(b) {
		b = append(slices.Grow(packedHistory(nil), size+spareBytes), b...)
	}
	b = append(b, tail...)
	b[countAt]++
	setHeader(b, headerEstimate, estimate)
	setHeader(b, headerFinalRun, addedAt)
	*p = b
	a.since, a.origin = time, start
	return true
}

func (r run) append(b []byte) []byte {
	b = wire.AppendInt(wire.AppendInt(b, r.from), r.last-r.from)
	return wire.AppendBool(wire.AppendString(b, r.value), r.bounded)
}

// borrowString reads a string that shares the memory of the input.
func borrowString(in *wire.Reader) string {
	b := in.Blob()
	return unsafe.String(unsafe.SliceData(b), len(b))
}

func decodeRun(in *wire.Reader) run {
	from := in.Int()
	return run{from: from, last: from + in.Int(), value: borrowString(in), bounded: in.Bool()}
}

// decodeHistory returns a history whose strings share the memory of the input.
func decodeHistory(in *wire.Reader) history {
	h := history{forgotten: in.Int()}
	for range in.Count(3) {
		t := timeline{name: borrowString(in), origin: origin(in.Byte())}
		runs := in.Count(4)
		if runs < 2 {
			in.Fail()
		}
		t.runs = make([]run, runs, runs+1)
		for i := range t.runs {
			t.runs[i] = decodeRun(in)
		}
		h.timelines = append(h.timelines, t)
	}
	return h
}

func (l *list) appendHistory(b []byte) []byte {
	for _, a := range l.of {
		b = append(wire.AppendInt(b, a.time-a.since), byte(a.origin))
	}
	if b = wire.AppendBool(b, l.past != nil); l.past == nil {
		return b
	}
	return append(b, l.past[headerBytes:]...)
}

func (l *list) readHistory(in *wire.Reader) {
	for i := range l.of {
		a := &l.of[i]
		a.since, a.origin = a.time-in.Int(), origin(in.Byte())
	}
	if !in.Bool() {
		return
	}
	h := decodeHistory(in)
	if h.bytes() > historyBytesMax {
		in.Fail()
	}
	l.past = h.encode()
}
