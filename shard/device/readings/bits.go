package readings

import "encoding/binary"

// bitWriter appends numbers of any width up to 64 bits to bytes, the lowest bits first.
type bitWriter struct {
	b    []byte
	last uint64 // what is not in b yet
	n    uint8  // bits of it, below 64
}

// put appends the lowest bits of x, which has no others.
func (w *bitWriter) put(x uint64, width uint8) {
	w.last |= x << (w.n & 63)
	if w.n+width < 64 {
		w.n += width
		return
	}
	w.b = binary.LittleEndian.AppendUint64(w.b, w.last)
	w.last = x >> (64 - w.n)
	w.n += width - 64
}

// end fills the last byte up.
func (w *bitWriter) end() []byte {
	return binary.LittleEndian.AppendUint64(w.b, w.last)[:len(w.b)+int(w.n+7)/8]
}

// bitReader reads what a bitWriter has written. It looks at no byte behind b.
type bitReader struct {
	b  []byte
	at int // bits
}

func (r *bitReader) take(width uint8) uint64 {
	i, shift := r.at>>3, uint8(r.at&7)
	r.at += int(width)
	var x uint64
	if i+8 <= len(r.b) {
		x = binary.LittleEndian.Uint64(r.b[i:])
	} else {
		for k, c := range r.b[i:] {
			x |= uint64(c) << (8 * k)
		}
	}
	x >>= shift
	if shift+width > 64 {
		x |= uint64(r.b[i+8]) << (64 - shift)
	}
	return x & (1<<width - 1)
}
