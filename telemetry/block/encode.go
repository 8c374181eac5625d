package block

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
)

// Columns of the format. Reserved ones are not written yet; Decode skips every
// id that it does not know.
const (
	columnText       = 1
	columnDevices    = 2
	columnMessages   = 3
	columnReadings   = 4
	columnAttributes = 5
	columnExtras     = 6
	columnQuarantine = 7
	columnTemplate   = 8 // reserved: template and rest from which a payload is rebuilt, or the payload
	columnProperties = 9 // reserved: MQTT properties that a subscriber is owed
)

// Ways to write the decimals of a column.
const (
	scaleFixed     = 0 // one scale for all
	scaleShortest  = 1 // mantissas at one scale; each was written without trailing zeros
	scaleShortest1 = 2 // the same, but with one decimal at least ("21.0")
	scaleEach      = 3 // scales in a column of their own
)

// Units of device times, by their number in the format, in microseconds.
var timeUnits = [...]int64{1, 1_000, 1_000_000}

// scratch is memory for Append alone.
type scratch struct {
	ints     []int64
	packing  intScratch
	column   []byte
	text     []byte
	devices  []uint32 // see numberDevices
	back     []int64  // see numberDevices
	table    []uint32 // of numberDevices
	prefixes dict
	numbers  []int64
	classes  runs
	key      []byte
	timed    [][]row // messages with a time of their own
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Append encodes the block and appends it to dst; the Builder is not changed.
// The bytes depend on h and the messages added, on nothing else. It fails with
// ErrTooLarge if a limit is exceeded.
func (b *Builder) Append(dst []byte, h Header) ([]byte, error) {
	if err := b.check(&h); err != nil {
		return dst, err
	}
	h.Messages = uint32(b.Len())
	return b.appendColumns(h.append(dst), len(dst))
}

// appendColumns completes a block whose header is dst[from:].
func (b *Builder) appendColumns(dst []byte, from int) ([]byte, error) {
	s := &b.scratch
	b.numberDevices()
	numbered := b.splitDevices()
	if err := b.gatherText(numbered); err != nil {
		return dst[:from], err
	}
	var err error
	if s.column, err = appendText(s.column[:0], s.text, &b.encoder); err != nil {
		return dst[:from], err
	}
	dst = appendColumn(dst, columnText, s.column)
	s.column = b.devicesColumn(s.column[:0], numbered)
	dst = appendColumn(dst, columnDevices, s.column)
	s.column = b.messagesColumn(s.column[:0])
	dst = appendColumn(dst, columnMessages, s.column)
	if b.readings.total() > 0 {
		s.column = b.seriesColumn(s.column[:0], &b.readings, nil)
		dst = appendColumn(dst, columnReadings, s.column)
	}
	if b.attributes.total() > 0 {
		s.column = b.seriesColumn(s.column[:0], &b.attributes, &b.values)
		dst = appendColumn(dst, columnAttributes, s.column)
	}
	if len(b.nulls)+len(b.dups) > 0 {
		s.column = append(b.ints(s.column[:0], b.nulls), b.dups...)
		s.column = b.appendPackets(s.column)
		dst = appendColumn(dst, columnExtras, s.column)
	}
	if len(b.lengths) > 0 {
		s.column = b.quarantineColumn(s.column[:0])
		dst = appendColumn(dst, columnQuarantine, s.column)
	}
	if len(b.bridged) > 0 {
		dst = appendColumn(dst, columnBridged, b.bridged)
	}
	return binary.LittleEndian.AppendUint32(dst, crc32.Checksum(dst[from:], castagnoli)), nil
}

func (b *Builder) check(h *Header) error {
	switch {
	case len(h.Origin) > OriginBytesMax:
		return fmt.Errorf("%w: origin has %d bytes, at most %d", ErrTooLarge, len(h.Origin), OriginBytesMax)
	case b.Len() > MessagesMax:
		return fmt.Errorf("%w: %d messages, at most %d", ErrTooLarge, b.Len(), MessagesMax)
	case b.readings.total() > ReadingsMax:
		return fmt.Errorf("%w: %d readings, at most %d", ErrTooLarge, b.readings.total(), ReadingsMax)
	case b.attributes.total() > AttributesMax:
		return fmt.Errorf("%w: %d attributes, at most %d", ErrTooLarge, b.attributes.total(), AttributesMax)
	}
	return nil
}

func appendColumn(dst []byte, id byte, body []byte) []byte {
	dst = append(dst, id)
	dst = binary.AppendUvarint(dst, uint64(len(body)))
	return append(dst, body...)
}

func (b *Builder) ints(dst []byte, values []int64) []byte {
	return appendInts(dst, values, &b.scratch.packing)
}

// gatherText joins all texts in the order in which Decode takes them out again.
func (b *Builder) gatherText(numbered bool) error {
	s := &b.scratch
	t := s.text[:0]
	if numbered {
		for i := range s.prefixes.len() {
			p := s.prefixes.at(uint32(i))
			t = append(t, p[:len(p)-1]...)
		}
	} else {
		for _, i := range s.devices {
			t = b.appendDevice(t, &b.rows[i])
		}
	}
	t = append(t, b.readings.names.text...)
	t = append(t, b.attributes.names.text...)
	t = append(t, b.values.text...)
	t = append(t, b.notes.text...)
	t = append(t, b.payload...)
	s.text = t
	if len(t) > TextBytesMax {
		return fmt.Errorf("%w: %d bytes of text, at most %d", ErrTooLarge, len(t), TextBytesMax)
	}
	return nil
}

// messagesColumn writes flags, receive times, and device times as lag behind the
// receive time in the largest unit of which all device times are multiples.
func (b *Builder) messagesColumn(dst []byte) []byte {
	x := &b.scratch
	x.ints = b.flags.values(x.ints[:0], len(b.rows))
	dst = b.ints(dst, x.ints)
	received := slices.Grow(x.ints[:0], len(b.rows))[:len(b.rows)]
	for i := range received {
		received[i] = b.rows[i].received
	}
	x.ints = received
	dst = b.ints(dst, received)
	x.timed = x.timed[:0]
	for i, run := range b.flags {
		if run.value&flagTime != 0 {
			x.timed = append(x.timed, b.rows[run.from:b.flags.end(i, len(b.rows))])
		}
	}
	unit := timeUnit(x.timed)
	dst = append(dst, byte(unit))
	x.ints = x.ints[:0]
	for _, rows := range x.timed {
		x.ints = appendLags(x.ints, rows, unit)
	}
	return b.ints(dst, x.ints)
}

// timeUnit returns the largest unit of which all device times are multiples.
func timeUnit(timed [][]row) int {
	unit := len(timeUnits) - 1
	for _, rows := range timed {
		for i := range rows {
			for inUnits(rows[i].time, unit)*timeUnits[unit] != rows[i].time {
				unit--
			}
			if unit == 0 {
				return 0
			}
		}
	}
	return unit
}

func appendLags(dst []int64, rows []row, unit int) []int64 {
	n := len(dst)
	dst = slices.Grow(dst, len(rows))[:n+len(rows)]
	lags := dst[n:]
	if unit == 0 {
		for i := range rows {
			lags[i] = rows[i].received - rows[i].time
		}
		return dst
	}
	for i := range rows {
		lags[i] = inUnits(rows[i].received, unit) - inUnits(rows[i].time, unit)
	}
	return dst
}

// inUnits divides by constants, which is much faster than by timeUnits[unit].
func inUnits(t int64, unit int) int64 {
	switch unit {
	case 1:
		return t / 1_000
	case 2:
		return t / 1_000_000
	}
	return t
}

// seriesColumn writes names, columns, shapes and values; texts is the dictionary
// of text columns.
func (b *Builder) seriesColumn(dst []byte, s *series, texts *dict) []byte {
	x := &b.scratch
	dst = appendLengths(dst, &s.names, x)
	if texts != nil {
		dst = appendLengths(dst, texts, x)
	}
	dst = binary.AppendUvarint(dst, uint64(len(s.columns)))
	x.ints = x.ints[:0]
	for _, c := range s.columns {
		dst = append(dst, byte(c.kind))
		x.ints = append(x.ints, int64(c.nameID))
	}
	dst = b.ints(dst, x.ints)

	dst = binary.AppendUvarint(dst, uint64(s.shapes.len()))
	x.ints = s.shapes.lengths(x.ints[:0])
	for i := range x.ints {
		x.ints[i] /= 4
	}
	dst = b.ints(dst, x.ints)
	x.ints = x.ints[:0]
	for t := s.shapes.text; len(t) > 0; t = t[4:] {
		x.ints = append(x.ints, int64(binary.LittleEndian.Uint32(t)))
	}
	dst = b.ints(dst, x.ints)
	x.ints = s.shape.values(x.ints[:0], b.Len())
	dst = b.ints(dst, x.ints)
	for _, c := range s.columns {
		dst = b.valueColumn(dst, c)
	}
	return dst
}

func appendLengths(dst []byte, d *dict, x *scratch) []byte {
	dst = binary.AppendUvarint(dst, uint64(d.len()))
	x.ints = d.lengths(x.ints[:0])
	return appendInts(dst, x.ints, &x.packing)
}

func (b *Builder) valueColumn(dst []byte, c *column) []byte {
	switch c.kind {
	case kindNull:
		return dst
	case kindDecimal:
		return b.decimalColumn(dst, c)
	case kindFloat:
		return b.floatColumn(dst, c)
	}
	return b.ints(dst, c.mantissas[:c.len])
}

// floatColumn drops the zero bits that all values end with: a float32 printed as
// float64 has 29 of them.
func (b *Builder) floatColumn(dst []byte, c *column) []byte {
	all := uint64(0)
	for _, v := range c.mantissas[:c.len] {
		all |= uint64(v)
	}
	shift := byte(0)
	for all != 0 && all&1 == 0 {
		all >>= 1
		shift++
	}
	x := &b.scratch
	x.ints = x.ints[:0]
	for _, v := range c.mantissas[:c.len] {
		x.ints = append(x.ints, int64(uint64(v)>>shift))
	}
	return b.ints(append(dst, shift), x.ints)
}

func (b *Builder) decimalColumn(dst []byte, c *column) []byte {
	mantissas, scales := c.mantissas[:c.len], c.scales[:c.len]
	if bytes.Equal(scales[1:], scales[:c.len-1]) { // all are the same
		return b.ints(append(dst, scaleFixed, scales[0]), mantissas)
	}
	low, high := uint8(math.MaxUint8), uint8(0)
	for _, s := range scales {
		low, high = min(low, s), max(high, s)
	}
	x := &b.scratch
	mode, floor := byte(scaleShortest), uint8(0)
	if low >= 1 {
		mode, floor = scaleShortest1, 1
	}
	if rescale(x, c, floor, high) {
		return b.ints(append(dst, mode, high), x.ints)
	}
	x.ints = x.ints[:0]
	for _, s := range scales {
		x.ints = append(x.ints, int64(s))
	}
	return b.ints(b.ints(append(dst, scaleEach), x.ints), mantissas)
}

var pow10 = [...]int64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18}

// most10 has the largest amount that pow10 can multiply without overflow.
var most10 = func() (most [len(pow10)]uint64) {
	for i, p := range pow10 {
		most[i] = math.MaxInt64 / uint64(p)
	}
	most[0]++ // of math.MinInt64
	return most
}()

// rescale brings all mantissas to one scale, into x.ints. It reports false if a
// value has trailing zeros behind the floor (they would be lost) or a mantissa
// becomes too large.
func rescale(x *scratch, c *column, floor, scale uint8) bool {
	mantissas, scales := c.mantissas[:c.len], c.scales[:c.len]
	ints := slices.Grow(x.ints[:0], c.len)[:c.len]
	x.ints = ints
	for i, m := range mantissas {
		s := scales[i]
		if s > floor && m%10 == 0 {
			return false
		}
		if uint64(max(m, -m)) > most10[scale-s] {
			return false
		}
		ints[i] = m * pow10[scale-s]
	}
	return true
}

func (b *Builder) quarantineColumn(dst []byte) []byte {
	dst = appendLengths(dst, &b.notes, &b.scratch)
	dst = b.ints(dst, b.note)
	return b.ints(dst, b.lengths)
}
