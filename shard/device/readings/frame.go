package readings

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// frame is the header of one. In bytes, little endian, it is
//
//	byte flags | uint16 length of a message | uint16 shape | int64 base
//	int16, int32 or int64 for each field where it begins; for the time it is the step
//	byte for each field: its width in bits
//	byte for each column: its scale
//
// and a message, in bits: 1, which columns it has (if the frame is masked), the fields, and zeros up to a whole byte. The
// lowest bit of flags is 0. The fields are the time, the delay until receipt, and one for each column. The shape says of
// which sensor a column is. Snapshots store these bytes, so a change needs a successor of VersionNative.
type frame struct {
	masked  bool     // some messages lack some columns
	each    uint8    // bytes of each of the numbers
	unit    int64    // microseconds in one of the time
	shift   uint8    // the delay counts in 1<<shift microseconds: 0 or coarseShift
	base    int64    // the earliest time that the first message could have
	step    int64    // units from one message to the next
	salts   []uint64 // of the columns
	size    int      // of a message, in bytes
	length  int      // of the header
	numbers []byte
	widths  []byte
	scales  []byte
}

const (
	flagMasked = 2
	flagMillis = 4
	flagCoarse = 8
	flagEach   = 4 // shift of frame.each

	frameFixed = 1 + 2 + 2 + 8

	fieldTime  = 0
	fieldDelay = 1
	fieldFirst = 2 // that of the first column
)

func (f *frame) read(b []byte, shapes [][]uint64) {
	flags := b[0]
	f.masked, f.each, f.unit = flags&flagMasked != 0, flags>>flagEach, 1
	if flags&flagMillis != 0 {
		f.unit = 1000
	}
	f.shift = 0
	if flags&flagCoarse != 0 {
		f.shift = coarseShift
	}
	f.size = int(binary.LittleEndian.Uint16(b[1:]))
	f.salts = shapes[binary.LittleEndian.Uint16(b[3:])]
	f.base = int64(binary.LittleEndian.Uint64(b[5:]))
	n := fieldFirst + len(f.salts)
	at := frameFixed + n*int(f.each)
	f.length = at + n + len(f.salts)
	f.numbers, f.widths, f.scales = b[frameFixed:at], b[at:at+n], b[at+n:f.length]
	f.step = f.from(fieldTime)
}

// from is where a field begins.
func (f *frame) from(k int) int64 {
	switch f.each {
	case 2:
		return int64(int16(binary.LittleEndian.Uint16(f.numbers[2*k:])))
	case 4:
		return int64(int32(binary.LittleEndian.Uint32(f.numbers[4*k:])))
	}
	return int64(binary.LittleEndian.Uint64(f.numbers[8*k:]))
}

// fit appends the i-th message of the frame to b, if it can be that.
func (f *frame) fit(b []byte, i uint8, m *message) ([]byte, bool) {
	late := m.time - f.base
	if f.unit > 1 {
		units := late / 1000 // the only other unit; dividing by a variable takes up to 90 cycles
		if units*f.unit != late {
			return b, false
		}
		late = units
	}
	late -= int64(i) * f.step
	delay := (m.received - m.time) >> f.shift
	if m.time+delay<<f.shift != m.received {
		return b, false
	}
	delay -= f.from(fieldDelay)
	if uint64(late)>>f.widths[fieldTime] != 0 || uint64(delay)>>f.widths[fieldDelay] != 0 {
		return b, false
	}
	w := bitWriter{b: b, last: 1, n: 1}
	if f.masked {
		w.put(f.mask(m.readings), uint8(len(f.salts)))
	} else if len(m.readings) != len(f.salts) {
		return b, false
	}
	w.put(uint64(late), f.widths[fieldTime])
	w.put(uint64(delay), f.widths[fieldDelay])
	rest := m.readings
	for k, salt := range f.salts {
		width := f.widths[fieldFirst+k]
		if len(rest) == 0 || rest[0].salt != salt {
			if !f.masked {
				return b, false
			}
			w.put(0, width)
			continue
		}
		x, ok := rest[0].mantissa, true
		if rest[0].scale != f.scales[k] {
			x, ok = rest[0].scaled(f.scales[k])
		}
		x -= f.from(fieldFirst + k)
		if !ok || uint64(x)>>width != 0 {
			return b, false
		}
		w.put(uint64(x), width)
		rest = rest[1:]
	}
	return w.end(), len(rest) == 0
}

// mask has a bit for each column that readings have.
func (f *frame) mask(readings []reading) (mask uint64) {
	for k, salt := range f.salts {
		if len(readings) > 0 && readings[0].salt == salt {
			mask |= 1 << k
			readings = readings[1:]
		}
	}
	return mask
}

// header is a frame that is being made.
type header struct {
	masked bool
	unit   int64
	shift  uint8
	base   int64
	step   int64
	shape  uint16
	fields []field
	scales []byte
}

// field counts from a value on, in so many bits.
type field struct {
	from  int64
	width uint8
}

func (h *header) append(b []byte) []byte {
	h.fields[fieldTime].from = h.step
	flags, size, each := byte(0), 1, 2
	if h.masked {
		flags |= flagMasked
		size += len(h.fields) - fieldFirst
	}
	if h.unit > 1 {
		flags |= flagMillis
	}
	if h.shift > 0 {
		flags |= flagCoarse
	}
	for _, x := range h.fields {
		size += int(x.width)
		if x.from != int64(int32(x.from)) {
			each = 8
		} else if x.from != int64(int16(x.from)) {
			each = max(each, 4)
		}
	}
	flags |= byte(each) << flagEach
	b = binary.LittleEndian.AppendUint16(append(b, flags), uint16((size+7)/8))
	b = binary.LittleEndian.AppendUint16(b, h.shape)
	b = binary.LittleEndian.AppendUint64(b, uint64(h.base))
	for _, x := range h.fields {
		b = binary.LittleEndian.AppendUint64(b, uint64(x.from))[:len(b)+each]
	}
	for _, x := range h.fields {
		b = append(b, x.width)
	}
	return append(b, h.scales...)
}

// span is where the values of a field lie.
type span struct{ lo, hi int64 }

func (s *span) include(v int64) { s.lo, s.hi = min(s.lo, v), max(s.hi, v) }

// field is one for values that lie here, and as far again.
func (s span) field() field {
	size := uint64(s.hi) - uint64(s.lo)
	roomy, over := bits.Add64(size, size, 0)
	if over > 0 {
		return field{0, 64}
	}
	width := uint8(bits.Len64(roomy))
	return field{s.lo - int64((1<<width-1-size)/2), width}
}

// span is where the values of a field can lie.
func (f *frame) span(k int) span {
	from, width := f.from(k), f.widths[k]
	if width > 62 {
		return span{math.MinInt64, math.MaxInt64}
	}
	return span{from, from + 1<<width - 1}
}
