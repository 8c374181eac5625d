package parquet

import (
	"fmt"
	"slices"
	"unsafe"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/zhint"
	"github.com/sluice-iot/sluice/telemetry"
)

// encoder turns batches into files in memory, one at a time; its buffers are
// reused. A file is smaller than the batch it is made of, so the batch bounds
// the memory.
type encoder struct {
	fast   *zstd.Encoder
	hinted zhint.Encoder
	hints  zhint.Hints      // about plain or extra
	work   *background.Work // yields between pages
	base   int64            // bytes of the file that were handed on already
	out    []byte           // the file from base on

	// wholeDevices keeps the series of a device on one page, as they were in the smaller files that an object replaces. With a page
	// for each, their common times would be stored repeatedly, which can double the size.
	wholeDevices bool

	plain, packed []byte // the page at hand, encoded and compressed
	extra         []byte // device updates and anomalies, before they are compressed
	ints          []int64
	small         []int32
	bits          []uint64
	chunks        [columns]chunkWriter
	rowSum        rowSum
	choice        [columns]choice
	summaries     summaryWriter
	alerts        alertWriter

	groups  []format.RowGroup
	indexes [][columns]format.ColumnIndex
	offsets [][columns]format.OffsetIndex
}

// choice remembers which way of packing a page did best.
type choice struct {
	way  int
	left int // pages until all are tried again
}

// choicePages: trying every way on one page in sixteen costs little and follows
// data that changes its shape within a file.
const choicePages = 16

// windowBytes holds the largest page of numbers. An encoder allocates twice its window, by default 8 and 16 MiB.
const windowBytes = 8 * pageRowsMax

func newEncoder() (*encoder, error) {
	// SpeedFastest is the rule: slower levels save 5 to 10 % of the bytes and cost
	// two to three times the time. Pages carry their own checksum; single segments
	// carry their size, which the decoder insists on.
	fast, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithEncoderCRC(false), zstd.WithSingleSegment(true), zstd.WithWindowSize(windowBytes))
	if err != nil {
		return nil, fmt.Errorf("create zstd encoder: %w", err)
	}
	return &encoder{fast: fast}, nil
}

// compress appends a frame of src. It follows e.hints if that costs at most a tenth more space on a sample.
func (e *encoder) compress(dst, src []byte) []byte {
	const sampleBytesMin = 8 << 10
	if len(e.hints) == 0 || len(src) < 8*sampleBytesMin {
		return e.fast.EncodeAll(src, dst)
	}
	e.hinted.RawLiterals = false
	sample := src[:max(sampleBytesMin, len(src)/64)]
	dst = slices.Grow(dst, len(sample))
	searched := len(e.fast.EncodeAll(sample, dst)) - len(dst)
	if hinted := len(e.hinted.Append(dst, sample, e.hints)) - len(dst); 10*hinted > 11*searched {
		return e.fast.EncodeAll(src, dst)
	}
	return e.hinted.Append(dst, src, e.hints)
}

// encode returns the bytes of the batch's file, valid until the next call. meta
// is what the footer says about it.
func (e *encoder) encode(b *telemetry.Batch, meta *metadata) ([]byte, error) {
	e.begin(rowGuessBytes * len(b.Rows))
	for lo := 0; lo < len(b.Rows); {
		hi := groupEnd(b.Rows, lo)
		if _, err := e.rowGroups(b, b.Rows[lo:hi]); err != nil {
			return nil, fmt.Errorf("encode rows %d to %d: %w", lo, hi, err)
		}
		lo = hi
	}
	if err := e.pageIndex(); err != nil {
		return nil, err
	}
	meta.RowSum = e.rowSum.sum
	meta.Summaries = e.writeSummaries()
	var err error
	e.hints = e.hints[:0]
	if e.extra, err = appendHintedExtra(e.extra[:0], b, &e.hints); err != nil {
		return nil, err
	}
	if len(e.extra) > 0 {
		meta.ExtraOffset = e.at()
		e.out = e.compress(e.out, e.extra)
		meta.ExtraBytes, meta.ExtraRawBytes = e.at()-meta.ExtraOffset, int64(len(e.extra))
	}
	e.addAlerts(b.Anomalies)
	meta.Alerts = e.writeAlerts()
	var sums blockSums
	sums.add(e.out)
	meta.Body, meta.Blocks = e.at(), sums.end()
	e.out, err = appendFooter(e.out, meta, e.groups)
	return e.out, err
}

// begin starts a file.
func (e *encoder) begin(guessBytes int) {
	e.base, e.wholeDevices = 0, false
	e.rowSum.sum = 0
	e.alerts = alertWriter{}
	e.out = append(slices.Grow(e.out[:0], guessBytes), magic...)
	e.groups, e.indexes, e.offsets = e.groups[:0], e.indexes[:0], e.offsets[:0]
	e.summaries.frames, e.summaries.index = e.summaries.frames[:0], e.summaries.index[:0]
	e.choice = [columns]choice{} // the same batch gives the same file
}

// at is the offset in the file of what comes next.
func (e *encoder) at() int64 { return e.base + int64(len(e.out)) }

// groupEnd is where the row group that begins at lo ends.
func groupEnd(rows []telemetry.Row, lo int) int {
	hi := min(len(rows), lo+groupRows)
	first := rows[lo].Device
	if rows[hi-1].Device-first < groupDevices {
		return hi
	}
	n, _ := slices.BinarySearchFunc(rows[lo:hi], first+groupDevices, func(r telemetry.Row, device uint32) int {
		return int(int64(r.Device) - int64(device))
	})
	return lo + n
}

// rowGroups writes rows as one row group, or as several if they have many texts. It returns the end of each.
func (e *encoder) rowGroups(b *telemetry.Batch, rows []telemetry.Row) (ends []int, err error) {
	e.rowSum.setSensors(b.Sensors)
	isText := textsOf(b.Sensors)
	if isText == nil {
		return []int{len(rows)}, e.group(b, rows, b.Sensors, nil)
	}
	ends = textGroupEnds(b.Sensors, isText, rows)
	lo := 0
	for _, hi := range ends {
		sensors, positions := usedNames(b.Sensors, rows[lo:hi])
		if err := e.group(b, rows[lo:hi], sensors, positions); err != nil {
			return nil, err
		}
		lo = hi
	}
	return ends, nil
}

// group writes a row group. It encodes all columns of a page while its rows are in the processor's cache. positions, unless
// nil, translate the sensors of the batch to those of the group.
func (e *encoder) group(b *telemetry.Batch, rows []telemetry.Row, sensors []string, positions []int32) error {
	g := format.RowGroup{
		Columns: make(thrift.Slice[format.ColumnChunk], columns), NumRows: int64(len(rows)),
		SortingColumns: sortingColumns(), FileOffset: e.at(), Ordinal: int16(len(e.groups)),
	}
	e.beginChunks(b, rows)
	e.chunks[colSensor].names = sensors
	e.chunks[colSensor].positions = positions
	for lo, hi := range e.pagesOf(rows) {
		e.rowSum.add(b.Devices, rows[lo:hi])
		for c := range columns {
			if err := e.chunks[c].add(lo, hi); err != nil {
				return fmt.Errorf("column %s: %w", columnNames()[c], err)
			}
			e.work.Yield()
		}
		e.summarize(b, rows[lo:hi])
	}
	for c := range columns {
		w := &e.chunks[c]
		if err := w.end(); err != nil {
			return fmt.Errorf("column %s: %w", columnNames()[c], err)
		}
		g.Columns[c] = format.ColumnChunk{MetaData: w.meta}
		g.TotalByteSize += w.meta.TotalUncompressedSize
		g.TotalCompressedSize += w.meta.TotalCompressedSize
	}
	e.groups = append(e.groups, g)
	return nil
}

func (e *encoder) beginChunks(b *telemetry.Batch, rows []telemetry.Row) {
	e.indexes = append(e.indexes, [columns]format.ColumnIndex{})
	e.offsets = append(e.offsets, [columns]format.OffsetIndex{})
	for c := range columns {
		w := &e.chunks[c]
		*w = chunkWriter{
			encoder: e, col: c, rows: rows, pages: w.pages, numbers: w.numbers,
			index: &e.indexes[len(e.indexes)-1][c], offset: &e.offsets[len(e.offsets)-1][c],
		}
		w.begin()
	}
	e.chunks[colDevice].names = b.Devices[rows[0].Device : rows[len(rows)-1].Device+1]
}

// pageIndex writes column and offset indexes behind the row groups.
func (e *encoder) pageIndex() error {
	for i := range e.groups {
		for c := range columns {
			if len(e.indexes[i][c].MinValues) == 0 {
				continue
			}
			raw, err := thrift.Marshal(new(thrift.CompactProtocol), &e.indexes[i][c])
			if err != nil {
				return fmt.Errorf("encode column index: %w", err)
			}
			chunk := &e.groups[i].Columns[c]
			chunk.ColumnIndexOffset, chunk.ColumnIndexLength = e.at(), int32(len(raw))
			e.out = append(e.out, raw...)
		}
	}
	for i := range e.groups {
		for c := range columns {
			raw, err := thrift.Marshal(new(thrift.CompactProtocol), &e.offsets[i][c])
			if err != nil {
				return fmt.Errorf("encode offset index: %w", err)
			}
			chunk := &e.groups[i].Columns[c]
			chunk.OffsetIndexOffset, chunk.OffsetIndexLength = e.at(), int32(len(raw))
			e.out = append(e.out, raw...)
		}
	}
	return nil
}

// release drops buffers that a rare large batch has left behind.
func (e *encoder) release() {
	for c := range e.chunks {
		e.chunks[c].rows, e.chunks[c].names = nil, nil
		e.chunks[c].positions = nil
	}
	if cap(e.out) > encoderKeepBytes {
		e.out = nil
	}
	if cap(e.extra) > encoderKeepBytes {
		e.extra, e.hints = nil, nil
	}
}

// encoderKeepBytes is what an idle encoder may hold in each buffer. A flush of a million rows needs about 8 MiB.
const encoderKeepBytes = 16 << 20

// rowGuessBytes is what a row needs at most when its numbers are no noise.
const rowGuessBytes = 8

// bytesOf is the memory of s, little endian on every platform we build for.
func bytesOf[T int32 | int64 | uint64 | float32 | float64](s []T) []byte {
	if len(s) == 0 {
		return nil
	}
	return unsafe.Slice((*byte)(unsafe.Pointer(&s[0])), len(s)*int(unsafe.Sizeof(s[0])))
}

// numberDict numbers distinct bit patterns in order of appearance: an
// open-addressed table whose slots hold number + 1.
type numberDict struct {
	slots []uint32
	bits  []uint64
}

func (d *numberDict) reset() {
	if len(d.slots) == 0 {
		d.slots = make([]uint32, 1<<10)
	}
	clear(d.slots)
	d.bits = d.bits[:0]
}

func (d *numberDict) number(bits uint64) int32 {
	mask := uint64(len(d.slots) - 1)
	for i := mix(bits) & mask; ; i = (i + 1) & mask {
		switch n := d.slots[i]; {
		case n == 0:
			return d.insert(bits, i)
		case d.bits[n-1] == bits:
			return int32(n - 1)
		}
	}
}

func (d *numberDict) insert(bits, slot uint64) int32 {
	d.bits = append(d.bits, bits)
	n := int32(len(d.bits) - 1)
	d.slots[slot] = uint32(n) + 1
	if 4*len(d.bits) > len(d.slots) {
		d.slots = make([]uint32, 2*len(d.slots))
		mask := uint64(len(d.slots) - 1)
		for k, v := range d.bits {
			i := mix(v) & mask
			for d.slots[i] != 0 {
				i = (i + 1) & mask
			}
			d.slots[i] = uint32(k) + 1
		}
	}
	return n
}

// mix spreads the low bits, which are alike in the float64s of decimals: the
// first half of splitmix64's finalizer (Stafford's variant 13) and one shift.
func mix(v uint64) uint64 {
	v ^= v >> 30
	v *= 0xbf58476d1ce4e5b9
	return v ^ v>>27
}
