package parquet

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/parquet-go/parquet-go/format"

	"github.com/sluice-iot/sluice/internal/lib/zhint"
	"github.com/sluice-iot/sluice/telemetry"
)

// The ways of packing a page of times.
const (
	wayRaw     = iota // aligned deltas, of which each series is compared with the previous one
	wayHinted         // likewise, with Huffman codes
	wayAligned        // aligned deltas, in which zstd searches for repetitions
	wayDelta
	wayPlain
)

// wayCosts weigh the size of each way by the time that it takes, in percent.
var wayCosts = [...]int{wayRaw: 90, wayHinted: 100, wayAligned: 125, wayDelta: 105, wayPlain: 130}

// Of a page with sampleDevices or more, the ways are tried on one of sampleParts, which has several of them.
const (
	sampleDevices = 64
	sampleParts   = 8
)

// packTimes fills plain and packed with the times v of rows, in the way that did best when all were tried last.
func (w *chunkWriter) packTimes(v []int64, rows []telemetry.Row) (format.Encoding, error) {
	c := &w.choice[w.col]
	if c.left == 0 {
		c.left = choicePages
		sample := v
		if rows[len(rows)-1].Device-rows[0].Device >= sampleDevices && len(v) >= pageRows {
			sample = v[:len(v)/sampleParts]
		}
		if err := w.chooseWay(c, sample, rows); err != nil {
			return 0, err
		}
	}
	c.left--
	if c.way == wayPlain {
		return format.Plain, w.packTimesAs(c.way, v, rows)
	}
	return format.DeltaBinaryPacked, w.packTimesAs(c.way, v, rows)
}

func (w *chunkWriter) chooseWay(c *choice, v []int64, rows []telemetry.Row) error {
	best := math.MaxInt
	for way, percent := range wayCosts {
		if err := w.packTimesAs(way, v, rows); err != nil {
			return err
		}
		if cost := percent * len(w.packed); cost < best {
			c.way, best = way, cost
		}
	}
	return nil
}

func (w *chunkWriter) packTimesAs(way int, v []int64, rows []telemetry.Row) (err error) {
	switch way {
	case wayRaw, wayHinted, wayAligned:
		w.hints = w.hints[:0]
		w.plain = appendAlignedDeltas(w.plain[:0], v, rows, &w.hints)
	case wayDelta:
		if w.plain, err = w.delta.EncodeInt64(w.plain[:0], v); err != nil {
			return fmt.Errorf("encode page: %w", err)
		}
	default:
		w.plain = append(w.plain[:0], bytesOf(v)...)
	}
	if way == wayRaw || way == wayHinted {
		w.hinted.RawLiterals = way == wayRaw
		w.packed = w.hinted.Append(w.packed[:0], w.plain, w.hints)
	} else {
		w.packed = w.fast.EncodeAll(w.plain, w.packed[:0])
	}
	return nil
}

// Large blocks keep headers from interrupting repetitions.
const (
	alignedMiniblocks      = 8
	alignedMiniblockValues = 256
	alignedBlockValues     = alignedMiniblocks * alignedMiniblockValues
)

// appendAlignedDeltas encodes at least one value as DELTA_BINARY_PACKED, with widths of whole bytes. The times of a device
// recur under each of its sensors. At such widths they recur as bytes, which zstd stores as one match per device, whereas
// plain times need a match each for their equal high bytes.
func appendAlignedDeltas(dst []byte, v []int64, rows []telemetry.Row, hints *zhint.Hints) []byte {
	dst = binary.AppendUvarint(dst, alignedBlockValues)
	dst = binary.AppendUvarint(dst, alignedMiniblocks)
	dst = binary.AppendUvarint(dst, uint64(len(v)))
	dst = binary.AppendVarint(dst, v[0])
	least, most := int64(math.MaxInt64), int64(math.MinInt64) // of all blocks, so that equal deltas have equal bytes
	for i := 1; i < len(v); i++ {
		least, most = min(least, v[i]-v[i-1]), max(most, v[i]-v[i-1])
	}
	page := alignedPage{start: len(dst), least: least, width: (bits.Len64(uint64(most-least)) + 7) / 8}
	page.headerBytes = len(binary.AppendVarint(dst, least)) - len(dst) + alignedMiniblocks
	for lo := 0; lo+1 < len(v); lo += alignedBlockValues {
		dst = page.appendBlock(dst, v[lo:min(len(v), lo+alignedBlockValues+1)])
	}
	page.hint(rows[:len(v)], hints)
	return dst
}

// alignedPage is the layout of a page of aligned deltas.
type alignedPage struct {
	start       int // of the first block
	headerBytes int // of each block
	width       int // of each delta, in bytes
	least       int64
}

// appendBlock encodes the differences between neighbouring values.
func (p alignedPage) appendBlock(dst []byte, v []int64) []byte {
	used := (len(v) - 1 + alignedMiniblockValues - 1) / alignedMiniblockValues
	var widths [alignedMiniblocks]byte
	for i := range used {
		widths[i] = byte(8 * p.width)
	}
	dst = append(binary.AppendVarint(dst, p.least), widths[:]...)
	at, end := len(dst), len(dst)+used*alignedMiniblockValues*p.width
	dst = slices.Grow(dst, end+8-at)[:end+8] // each value is stored as eight bytes, of which the next overwrites some
	for i := 1; i < len(v); i++ {
		binary.LittleEndian.PutUint64(dst[at:at+8:at+8], uint64(v[i]-v[i-1]-p.least))
		at += p.width
	}
	clear(dst[at:])
	return dst[:end]
}

// position locates the delta that leads to a row.
func (p alignedPage) position(row int) int {
	return p.start + (row-1)*p.width + ((row-1)/alignedBlockValues+1)*p.headerBytes
}

// hint refers each series to the previous one of its device.
func (p alignedPage) hint(rows []telemetry.Row, hints *zhint.Hints) {
	first, back := 0, 0 // the first row of the series, and the length of the previous one
	for i := 1; i < len(rows); i++ {
		changed := uint(i)%alignedBlockValues == 1 || uint(i-back)%alignedBlockValues == 1 // by a block header
		if rows[i].Device != rows[i-1].Device {
			first, back = i, 0
		} else if rows[i].Sensor != rows[i-1].Sensor {
			changed = changed || back != i-first
			first, back = i, i-first
		}
		if changed && back > 0 {
			hints.Add(p.position(i), p.position(i)-p.position(i-back))
		}
	}
}
