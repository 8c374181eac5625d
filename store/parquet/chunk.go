package parquet

import (
	"cmp"
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"sort"

	"github.com/parquet-go/parquet-go/encoding/delta"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sluice-iot/sluice/telemetry"
)

// chunkWriter encodes one column of one row group. It holds the pages back, because the dictionary precedes them in the file.
type chunkWriter struct {
	*encoder
	delta  delta.BinaryPackedEncoding
	dict   rle.DictionaryEncoding
	col    column
	rows   []telemetry.Row // of the group
	meta   format.ColumnMetaData
	index  *format.ColumnIndex
	offset *format.OffsetIndex // relative to pages until the chunk ends

	pages     []byte
	names     []string   // the dictionary of device_id or sensor
	positions []int32    // of the batch's sensors in names; nil if names is the batch's dictionary
	numbers   numberDict // the dictionary of value, score or quality
	varied    bool       // the numbers repeat too rarely for one dictionary
}

// begin starts the chunk, or starts it again.
func (w *chunkWriter) begin() {
	w.meta = format.ColumnMetaData{
		Type: physicalTypes()[w.col], PathInSchema: thrift.Slice[string]{columnNames()[w.col]},
		Codec: format.Zstd, NumValues: int64(len(w.rows)),
	}
	*w.index, *w.offset = format.ColumnIndex{}, format.OffsetIndex{}
	w.pages = w.pages[:0]
	w.varied = false
	w.numbers.reset()
}

// add encodes the page of the rows from lo to hi.
func (w *chunkWriter) add(lo, hi int) error {
	switch rows := w.rows[lo:hi]; {
	case w.col == colTime || w.col == colReceived:
		return w.timestamps(lo, rows)
	case w.col == colDevice || w.col == colSensor:
		return w.strings(lo, rows)
	case w.varied:
		return nil
	default:
		constant := w.isConstant(rows)
		if constant {
			rows = rows[:1]
		}
		bits := w.bitsOf(rows)
		limit := numberDictMax
		if hi >= pageRows {
			limit = min(limit, 3*hi/4)
		}
		if w.varied = !w.number(bits, limit); w.varied {
			return nil
		}
		least, most := w.bounds(bits)
		if constant {
			w.plain = appendConstant(w.plain[:0], hi-lo, uint32(w.small[0]))
			return w.encodedNumbers(lo, hi-lo, least, most)
		}
		return w.pageOfNumbers(lo, w.small, least, most)
	}
}

// isConstant reports whether a page of scores or qualities has a single number.
func (w *chunkWriter) isConstant(rows []telemetry.Row) bool {
	n := 0
	switch w.col {
	case colScore:
		for score := math.Float32bits(rows[0].Score); n < len(rows) && math.Float32bits(rows[n].Score) == score; {
			n++
		}
	case colQuality:
		for quality := rows[0].Quality; n < len(rows) && rows[n].Quality == quality; {
			n++
		}
	}
	return n == len(rows)
}

// end appends the dictionary and the pages to the file.
func (w *chunkWriter) end() error {
	if w.col != colQuality && (w.varied || 2*len(w.numbers.bits) > len(w.rows)) {
		if err := w.variedReals(); err != nil {
			return err
		}
	}
	w.plain = w.appendBits(w.plain[:0], w.numbers.bits)
	w.hints = w.hints[:0]
	for i, s := range w.names {
		if i > 0 {
			w.hints.Add(len(w.plain), 4+len(w.names[i-1]))
		}
		w.plain = append(binary.LittleEndian.AppendUint32(w.plain, uint32(len(s))), s...)
	}
	if entries := len(w.names) + len(w.numbers.bits); entries > 0 {
		if err := w.dictionary(entries, len(w.names) > 0); err != nil {
			return err
		}
	}
	w.meta.DataPageOffset = w.at()
	for i := range w.offset.PageLocations {
		w.offset.PageLocations[i].Offset += w.at()
	}
	w.out = append(w.out, w.pages...)
	w.finish()
	return nil
}

// pagesOf yields the first row and the end of each page.
func (e *encoder) pagesOf(rows []telemetry.Row) iter.Seq2[int, int] {
	return func(yield func(lo, hi int) bool) {
		for lo, hi := 0, 0; lo < len(rows); lo = hi {
			if hi = e.pageEnd(rows, lo); !yield(lo, hi) {
				return
			}
		}
	}
}

// pageEnd is where the page that begins at lo ends: with the device in its row
// lo + pageRows, unless that one has too many rows. A long series has pages of its own.
func (e *encoder) pageEnd(rows []telemetry.Row, lo int) int {
	switch n := seriesRows(rows[lo:]); {
	case n >= pageRows+longSeriesRows:
		return lo + pageRows
	case n >= longSeriesRows && !e.wholeDevices:
		return lo + n
	}
	hi := lo + pageRows
	if hi >= len(rows) {
		return len(rows)
	}
	device := rows[hi-1].Device
	more, _ := slices.BinarySearchFunc(rows[hi:min(len(rows), lo+pageRowsMax+1)], device+1, func(r telemetry.Row, d uint32) int {
		return cmp.Compare(r.Device, d)
	})
	if hi+more > lo+pageRowsMax {
		return hi
	}
	return hi + more
}

// seriesRows counts the rows of the first series.
func seriesRows(rows []telemetry.Row) int {
	return sort.Search(len(rows), func(i int) bool { return rows[i].Device != rows[0].Device || rows[i].Sensor != rows[0].Sensor })
}

// resized returns n elements with undefined content, in the memory of s if they fit.
func resized[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }

func (w *chunkWriter) timestamps(lo int, rows []telemetry.Row) error {
	v := resized(w.ints, len(rows))
	w.ints = v
	received := w.col == colReceived
	least, most := int64(math.MaxInt64), int64(math.MinInt64)
	for i := range rows {
		t := rows[i].Time
		if received {
			t = rows[i].Received
		}
		v[i] = t
		least, most = min(least, t), max(most, t)
	}
	enc, err := w.packTimes(v, rows)
	if err != nil {
		return err
	}
	return w.page(lo, len(rows), enc, i64bytes(least), i64bytes(most))
}

// strings writes a page of names. Their dictionary is sorted, so the bounds of the numbers give those of the names.
func (w *chunkWriter) strings(lo int, rows []telemetry.Row) error {
	v := resized(w.small, len(rows))
	w.small = v
	least, most := int32(math.MaxInt32), int32(0)
	if first := w.rows[0].Device; w.col == colDevice {
		least, most = int32(rows[0].Device-first), int32(rows[len(rows)-1].Device-first)
		if len(rows) >= runRowsMin*int(most-least+1) {
			w.plain = appendDeviceRuns(w.plain[:0], rows, first)
			return w.encodedNumbers(lo, len(rows), []byte(w.names[least]), []byte(w.names[most]))
		}
		for i := range rows {
			v[i] = int32(rows[i].Device - first)
		}
	} else {
		for i := range rows {
			v[i] = int32(rows[i].Sensor)
			least, most = min(least, v[i]), max(most, v[i])
		}
		if w.positions != nil {
			for i, sensor := range v {
				v[i] = w.positions[sensor]
			}
			least, most = w.positions[least], w.positions[most]
		}
	}
	return w.pageOfNumbers(lo, v, []byte(w.names[least]), []byte(w.names[most]))
}

// bitsOf returns the values, scores or qualities of rows as bit patterns, which are valid until the next call.
func (w *chunkWriter) bitsOf(rows []telemetry.Row) []uint64 {
	v := resized(w.bits, len(rows))
	w.bits = v
	switch w.col {
	case colValue:
		for i := range rows {
			v[i] = math.Float64bits(rows[i].Value)
		}
	case colScore:
		for i := range rows {
			v[i] = uint64(math.Float32bits(rows[i].Score))
		}
	default:
		for i := range rows {
			v[i] = uint64(rows[i].Quality)
		}
	}
	return v
}

// number fills small with the positions of bits in the dictionary. It gives up if that would exceed limit entries.
func (w *chunkWriter) number(bits []uint64, limit int) bool {
	v := resized(w.small, len(bits))
	w.small = v
	previous, n := ^bits[0], int32(0)
	for i, b := range bits {
		if b != previous {
			if len(w.numbers.bits) >= limit {
				return false
			}
			previous, n = b, w.numbers.number(b)
		}
		v[i] = n
	}
	return true
}

// variedReals writes all pages again. They are plain, except those of long series with few distinct numbers: one counter
// would otherwise make all values plain, which decode several times slower.
func (w *chunkWriter) variedReals() error {
	var repeating []int
	for lo, hi := range w.pagesOf(w.rows) {
		if seriesRows(w.rows[lo:hi]) < longSeriesRows {
			continue
		}
		if w.numbers.reset(); w.number(w.bitsOf(w.rows[lo:hi]), (hi-lo)/4) {
			repeating = append(repeating, lo)
		}
		w.work.Yield()
	}
	w.begin()
	for lo, hi := range w.pagesOf(w.rows) {
		bits := w.bitsOf(w.rows[lo:hi])
		least, most := w.bounds(bits)
		var err error
		if slices.Contains(repeating, lo) && w.number(bits, numberDictMax) {
			err = w.pageOfNumbers(lo, w.small, least, most)
		} else {
			w.plain = w.appendBits(w.plain[:0], bits)
			w.packed = w.fast.EncodeAll(w.plain, w.packed[:0])
			err = w.page(lo, hi-lo, format.Plain, least, most)
		}
		if err != nil {
			return err
		}
		w.work.Yield()
	}
	return nil
}

// bounds follow Parquet's rules: none if there is a NaN, -0 for a least zero and +0 for a greatest.
func (w *chunkWriter) bounds(bits []uint64) (least, most []byte) {
	if w.col == colQuality {
		return i32bytes(int32(slices.Min(bits))), i32bytes(int32(slices.Max(bits)))
	}
	lo, hi, single := math.Inf(1), math.Inf(-1), w.col == colScore
	for _, b := range bits {
		f := math.Float64frombits(b)
		if single {
			f = float64(math.Float32frombits(uint32(b)))
		}
		if !(f >= lo && f <= hi) { // cheaper than min and max, and also true for NaN
			lo, hi = min(lo, f), max(hi, f)
		}
	}
	if math.IsNaN(lo) {
		return nil, nil
	}
	if lo == 0 {
		lo = math.Copysign(0, -1)
	}
	if hi == 0 {
		hi = 0 // of either sign before
	}
	if single {
		return i32bytes(int32(math.Float32bits(float32(lo)))), i32bytes(int32(math.Float32bits(float32(hi))))
	}
	return i64bytes(int64(math.Float64bits(lo))), i64bytes(int64(math.Float64bits(hi)))
}

// appendBits appends numbers in the plain encoding of the column.
func (w *chunkWriter) appendBits(dst []byte, bits []uint64) []byte {
	if w.col == colValue {
		return append(dst, bytesOf(bits)...)
	}
	for _, b := range bits {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(b))
	}
	return dst
}

func i64bytes(v int64) []byte { return binary.LittleEndian.AppendUint64(nil, uint64(v)) }
func i32bytes(v int32) []byte { return binary.LittleEndian.AppendUint32(nil, uint32(v)) }
