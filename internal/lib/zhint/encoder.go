package zhint

import (
	"encoding/binary"
	"math/bits"

	"github.com/klauspost/compress/huff0"
)

// Hint says that the bytes from At up to the next hint resemble those Distance bytes earlier.
type Hint struct{ At, Distance int }

// Hints ascend by position.
type Hints []Hint

// Add appends a hint, unless the previous one implies it.
func (h *Hints) Add(at, distance int) {
	if n := len(*h); n == 0 || (*h)[n-1].Distance != distance {
		*h = append(*h, Hint{at, distance})
	}
}

const (
	frameHeader   = "\x28\xb5\x2f\xfd\xa0" // magic number; a single segment with a content size of four bytes
	blockBytesMax = 128 << 10
	distanceMax   = 1 << 20 // keeps the extra bits of a sequence within one write
	matchBytesMin = 4

	// huffmanBytesMin is the least number of literals that can pay for a Huffman table.
	huffmanBytesMin = 256

	// The types of blocks and of literals.
	typeRaw        = 0
	typeCompressed = 2
)

// Encoder reuses its buffers. The zero value is ready for use by one goroutine.
type Encoder struct {
	// RawLiterals saves the time of Huffman coding, for input that is noise between its repetitions.
	RawLiterals bool

	literals  []byte
	sequences sequences
	distance  int // of the previous match in the block
	huffman   huff0.Scratch
}

// Append appends a frame with the content src, which must be shorter than 4 GiB.
func (e *Encoder) Append(dst, src []byte, hints Hints) []byte {
	dst = binary.LittleEndian.AppendUint32(append(dst, frameHeader...), uint32(len(src)))
	for lo := 0; ; lo += blockBytesMax {
		hi := min(len(src), lo+blockBytesMax)
		for len(hints) > 1 && hints[1].At <= lo {
			hints = hints[1:]
		}
		e.match(src[:hi], lo, hints)
		dst = e.appendBlock(dst, src[lo:hi], hi == len(src))
		if hi == len(src) {
			return dst
		}
	}
}

// match splits src[done:] into literals and sequences.
func (e *Encoder) match(src []byte, done int, hints Hints) {
	literals := e.literals[:0]
	e.sequences.reset()
	e.distance = 0
	for i, h := range hints {
		end := len(src) - matchBytesMin + 1
		if h.At >= end {
			break
		}
		if h.Distance <= 0 || h.Distance > distanceMax {
			continue
		}
		if i+1 < len(hints) {
			end = min(end, hints[i+1].At)
		}
		for at := max(done, h.At, h.Distance); at < end; at = done {
			skipped, length := firstMatch(src[at:], src[at-h.Distance:], end-at)
			if length == 0 {
				break
			}
			at += skipped
			literals = append(literals, src[done:at]...)
			e.addSequence(at-done, length, h.Distance)
			done = at + length
		}
	}
	literals = append(literals, src[done:]...)
	e.literals = literals
}

// firstMatch finds the first run of equal bytes that begins before limit. b is at least as long as a.
func firstMatch(a, b []byte, limit int) (at, length int) {
	for binary.LittleEndian.Uint32(a[at:at+4:at+4]) != binary.LittleEndian.Uint32(b[at:at+4:at+4]) {
		if at++; at == limit {
			return 0, 0
		}
	}
	end := at + matchBytesMin
	for ; end+8 <= len(a); end += 8 {
		if diff := binary.LittleEndian.Uint64(a[end:end+8:end+8]) ^ binary.LittleEndian.Uint64(b[end:end+8:end+8]); diff != 0 {
			return at, end + bits.TrailingZeros64(diff)/8 - at
		}
	}
	for end < len(a) && a[end] == b[end] {
		end++
	}
	return at, end - at
}

func (e *Encoder) addSequence(literals, length, distance int) {
	offset := distance + 3 // 1 to 3 refer to recent distances
	if distance == e.distance && literals > 0 {
		offset = 1
	}
	e.distance = distance
	e.sequences.add(uint32(literals), uint32(length), uint32(offset))
}

// appendBlock appends the result of match, or the content itself if that is shorter.
func (e *Encoder) appendBlock(dst, content []byte, last bool) []byte {
	dst = append(dst, 0, 0, 0)
	body, kind := len(dst), typeCompressed
	dst = e.sequences.append(e.appendLiterals(dst))
	if len(dst)-body >= len(content) {
		dst, kind = append(dst[:body], content...), typeRaw
	}
	header := (len(dst)-body)<<3 | kind<<1
	if last {
		header |= 1
	}
	dst[body-3], dst[body-2], dst[body-1] = byte(header), byte(header>>8), byte(header>>16)
	return dst
}

func (e *Encoder) appendLiterals(dst []byte) []byte {
	const longestSizes = 3 << 2
	header := uint64(len(e.literals))<<4 | longestSizes
	if len(e.literals) >= huffmanBytesMin && !e.RawLiterals {
		e.huffman.Reuse = huff0.ReusePolicyNone
		e.huffman.WantLogLess = 4 // must save a sixteenth
		if packed, _, err := huff0.Compress4X(e.literals, &e.huffman); err == nil {
			header |= uint64(len(packed))<<22 | typeCompressed
			return append(binary.LittleEndian.AppendUint64(dst, header)[:len(dst)+5], packed...)
		}
	}
	return append(binary.LittleEndian.AppendUint64(dst, header|typeRaw)[:len(dst)+3], e.literals...)
}
