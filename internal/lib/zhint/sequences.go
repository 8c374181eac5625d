package zhint

import (
	"encoding/binary"
	"math/bits"
)

// sequences is the section of a block that lists its matches (RFC 8878, 3.1.1.3.2).
type sequences struct {
	list                       []sequence
	literals, offsets, lengths table
}

// sequence is a number of literals and a match, as three codes and their extra bits.
type sequence struct {
	extra                    uint64
	extraBits                uint8
	literals, offset, length uint8
}

// lengthCode stands for the lengths that differ only in so many low bits.
type lengthCode struct{ code, bits uint8 }

// lengthCodes has the codes of short lengths. Each longer power of two has the next code.
type lengthCodes [128]lengthCode

var (
	literalCodes = newLengthCodes(16, 1, 1, 1, 1, 2, 2, 3, 3, 4, 6)
	matchCodes   = newLengthCodes(32, 1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5)
)

// newLengthCodes takes the number of codes without extra bits, and the extra bits of the following ones.
func newLengthCodes(exact int, extraBits ...uint8) (codes lengthCodes) {
	length := 0
	for code, n := range append(make([]uint8, exact), extraBits...) {
		for range 1 << n {
			codes[length] = lengthCode{uint8(code), n}
			length++
		}
	}
	return codes
}

func (c *lengthCodes) of(length uint32) lengthCode {
	if length < uint32(len(c)) {
		return c[length]
	}
	n := uint8(bits.Len32(length) - 1)
	return lengthCode{c[len(c)-1].code + n - 6, n}
}

func (s *sequences) reset() { *s = sequences{list: s.list[:0]} }

func (s *sequences) add(literals, length, offset uint32) {
	length -= 3 // the shortest match of the format
	l, m, o := literalCodes.of(literals), matchCodes.of(length), uint8(bits.Len32(offset)-1)
	s.literals.counts[l.code]++
	s.lengths.counts[m.code]++
	s.offsets.counts[o]++
	extra := (lowBits(offset, o)<<(m.bits&63)|lowBits(length, m.bits))<<(l.bits&63) | lowBits(literals, l.bits)
	s.list = append(s.list, sequence{extra: extra, extraBits: l.bits + m.bits + o, literals: l.code, offset: o, length: m.code})
}

func (s *sequences) append(dst []byte) []byte {
	switch n := len(s.list); {
	case n == 0:
		return append(dst, 0)
	case n < 0x80:
		dst = append(dst, byte(n))
	case n < 0x7f00:
		dst = append(dst, byte(n>>8)|0x80, byte(n))
	default:
		dst = binary.LittleEndian.AppendUint16(append(dst, 0xff), uint16(n-0x7f00))
	}
	last := &s.list[len(s.list)-1]
	s.literals.begin(len(s.list), last.literals)
	s.offsets.begin(len(s.list), last.offset)
	s.lengths.begin(len(s.list), last.length)
	w := bitWriter{out: append(dst, s.literals.mode<<6|s.offsets.mode<<4|s.lengths.mode<<2)}
	s.literals.describe(&w)
	s.offsets.describe(&w)
	s.lengths.describe(&w)
	w.write(last.extra, last.extraBits) // the decoder reads backwards
	for i := len(s.list) - 2; i >= 0; i-- {
		q := &s.list[i]
		w.add(s.offsets.encode(q.offset))
		w.add(s.lengths.encode(q.length))
		w.write(s.literals.encode(q.literals))
		w.write(q.extra, q.extraBits)
	}
	w.add(s.lengths.end())
	w.add(s.offsets.end())
	w.add(s.literals.end())
	w.write(1, 1)
	w.align()
	return w.out
}

func lowBits(v uint32, n uint8) uint64 { return uint64(v) & (1<<(n&63) - 1) }

// bitWriter writes the least significant bit first.
type bitWriter struct {
	out     []byte
	pending uint64
	count   uint8 // of pending bits
}

// add buffers n bits. At most 56 may be added up to and including the next write.
func (w *bitWriter) add(v uint64, n uint8) {
	w.pending |= v << (w.count & 63)
	w.count += n
}

// write adds n bits, and moves all whole bytes to out.
func (w *bitWriter) write(v uint64, n uint8) {
	w.add(v, n)
	w.out = binary.LittleEndian.AppendUint64(w.out, w.pending)[:len(w.out)+int(w.count/8)]
	w.pending >>= w.count & 56
	w.count %= 8
}

func (w *bitWriter) align() { w.write(0, -w.count%8) }
