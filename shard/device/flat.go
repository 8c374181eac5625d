package device

import (
	"encoding/binary"
	"errors"
	"math/bits"
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// The flat encoding copies the memory of a column as 64-bit words. Each value is a uint32 with one bit per word, followed by
// the words whose bit is set. The others are equal to those of the previous value, or zero in the first one. So unused
// fields take no space, at a tenth of the cost of general compression.
//
// The values must contain no pointers, and consist of at most 32 whole words. Their layout becomes part of the format.

const (
	wordBytes    = 8
	flatWordsMax = 32
	maskBytes    = flatWordsMax / 8
)

var errNotFlat = errors.New("this snapshot requires a 64-bit little-endian CPU")

// FlatSupported reports whether this platform has the memory layout of the flat encoding.
func FlatSupported() bool {
	return unsafe.Alignof(uint64(0)) == wordBytes && binary.NativeEndian.Uint16([]byte{1, 0}) == 1
}

func wordsOf[T any](v *T) []uint64 {
	return unsafe.Slice((*uint64)(unsafe.Pointer(v)), unsafe.Sizeof(*v)/wordBytes)
}

// WriteFlat writes the view in the flat encoding. It requires FlatSupported.
func (v *ColumnView[T]) WriteFlat(w Writer) error {
	kept := wordsOf(new(T))
	previous := kept
	return w.Uncompressed().Records(v.n, func(b []byte, i uint32) []byte {
		v.Prefetch(i)
		words := wordsOf(v.At(i))
		b = appendChangedWords(b, words, previous)
		previous = words
		return b
	}, func(i uint32) {
		copy(kept, previous)
		previous = kept
		v.Pass(i)
	})
}

func appendChangedWords(b []byte, words, previous []uint64) []byte {
	var changed [flatWordsMax]uint64
	var mask, n uint32
	previous = previous[:len(words)]
	for i, word := range words {
		var differs uint32 // unpredictable, so it must not become a branch
		if word != previous[i] {
			differs = 1
		}
		changed[n%flatWordsMax] = word
		mask |= differs << (uint(i) % flatWordsMax)
		n += differs
	}
	return append(binary.LittleEndian.AppendUint32(b, mask), memoryOf(&changed)[:n*wordBytes]...)
}

// ReadFlat replaces all values with the output of WriteFlat, and validates each.
func (s *Column[T]) ReadFlat(r Reader, name string, validate func(*T) error) error {
	if !FlatSupported() {
		return errNotFlat
	}
	value := new(T)
	return r.BorrowedRecords(name, s.n, func(in *wire.Reader, i uint32) error {
		readChangedWords(in, wordsOf(value))
		*s.At(i) = *value
		return validate(value)
	})
}

func readChangedWords(in *wire.Reader, words []uint64) {
	b := in.Bytes(maskBytes)
	if in.Err() != nil {
		return
	}
	mask := binary.LittleEndian.Uint32(b)
	if bits.Len32(mask) > len(words) {
		in.Fail()
	}
	for b = in.Bytes(wordBytes * bits.OnesCount32(mask)); len(b) >= wordBytes; b = b[wordBytes:] {
		words[bits.TrailingZeros32(mask)] = binary.LittleEndian.Uint64(b)
		mask &= mask - 1
	}
}
