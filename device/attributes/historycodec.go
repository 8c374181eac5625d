package attributes

import (
	"encoding/binary"
	"strings"
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// VersionHistory is the version of the snapshot part that includes the history.
const VersionHistory = 3

// packedHistory is a header, followed by a history in the encoding of snapshots. It takes a third of the memory of the
// decoded form, and has no pointers for the garbage collector to follow. The empty string is no history.
type packedHistory string

// The offsets of the header's fields, each a uint16. historyBytesMax bounds their values.
const (
	headerEstimate     = 2 * iota // history.bytes
	headerLastTimeline            // offset, or 0 without timelines
	headerFinalRun                // offset
	headerBytes
)

func (p packedHistory) header(field int) int { return int(p[field]) | int(p[field+1])<<8 }

func setHeader(b []byte, field, value int) { binary.LittleEndian.PutUint16(b[field:], uint16(value)) }

// from returns the bytes from an offset on. They must not be changed.
func (p packedHistory) from(offset int) []byte {
	return unsafe.Slice(unsafe.StringData(string(p)), len(p))[offset:]
}

// bytes is history.bytes.
func (p packedHistory) bytes() int {
	if p == "" {
		return 0
	}
	return p.header(headerEstimate)
}

// has reports whether an attribute has a timeline.
func (p packedHistory) has(name string) bool {
	if p == "" || !strings.Contains(string(p), name) {
		return false
	}
	h := p.unpack()
	return h.index(name) >= 0
}

func (p packedHistory) unpack() history {
	if p == "" {
		return history{}
	}
	return decodeHistory(wire.NewReader(p.from(headerBytes)))
}

func (h *history) pack() packedHistory {
	if len(h.timelines) == 0 && h.forgotten == 0 {
		return ""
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
	return packedHistory(b)
}

// extend records the change from old to a without unpacking. It reports false unless the change merely appends a run to
// the last timeline, within a limit of bytes.
func (p *packedHistory) extend(name string, a, old *attribute, time int64, limit int) bool {
	const oneByteMax = 127 // of a varint
	estimate := p.bytes() + runBytes + len(a.value)
	if *p == "" || p.header(headerLastTimeline) == 0 || estimate > limit {
		return false
	}
	in := wire.NewReader(p.from(p.header(headerLastTimeline)))
	if borrowString(in) != name {
		return false
	}
	start := origin(in.Byte())
	countAt, finalAt := len(*p)-in.Len(), p.header(headerFinalRun)
	final := decodeRun(wire.NewReader(p.from(finalAt)))
	if in.Uint() >= oneByteMax || time < max(final.from, final.last) || final.value == a.value {
		return false
	}
	final.last = max(final.last, min(old.time, time))
	b := final.append(append(make([]byte, 0, packBuffer), (*p)[:finalAt]...))
	b[countAt]++
	setHeader(b, headerEstimate, estimate)
	setHeader(b, headerFinalRun, len(b))
	*p = packedHistory(run{from: time, last: time, value: a.value, bounded: final.bounded}.append(b))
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
	if b = wire.AppendBool(b, l.past != ""); l.past == "" {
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
