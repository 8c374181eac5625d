package telemetry

import (
	"math"
	"strconv"
	"unicode/utf8"
)

// NoTime is the time of a message whose publisher gave none: that of its receipt counts.
const NoTime = math.MinInt64

// Builder writes messages as the JSON array that gateways publish and that HTTP takes, so that
// readings of another protocol are judged, stored and counted like any others. PAYLOAD.md says
// what becomes of each part. The zero value is an empty array.
//
//	b.Begin("sensor-001", time.Now().UnixMicro())
//	b.Reading("temperature", telemetry.FloatValue(21.52))
//	b.Attribute("firmware", "1.2.3")
//	publish(b.Payload())
//	b.Reset()
//
// Names and texts may hold anything: they are escaped, and bytes that are no UTF-8 become U+FFFD.
type Builder struct {
	Backfill Backfill // of all messages; Reset keeps it

	buf        []byte // the array so far; the last message lacks what is in attributes, and its end
	attributes []byte // members under metadata of the last message
	quality    []byte // members under quality of its last part
	last       string // name of the last value
	device     string // of the last message, like time
	time       int64
	begin      int // of the last message in buf; -1 when it is closed or dropped
	parts      int // it is written in, see sensor
	sensors    int // of its last part
	fullNames  int // of the last message
	count      int
	closed     bool // by Payload
}

// Begin starts a message; time is in microseconds since the epoch, or NoTime. Readings and
// attributes belong to the last message that was begun.
func (b *Builder) Begin(device string, time int64) {
	b.end()
	b.begin, b.parts = len(b.buf), 1
	b.device, b.time = device, time
	b.fullNames = 0
	b.open()
}

func (b *Builder) open() {
	if b.count == 0 {
		b.buf = append(b.buf, '[')
	} else {
		b.buf = append(b.buf, ',')
	}
	b.count++
	b.sensors = 0
	b.buf = append(b.buf, `{"device_id":`...)
	b.buf = appendQuoted(b.buf, b.device)
	if b.time != NoTime {
		// Seconds with decimals: no other unit can be meant, whatever the year.
		b.buf = append(b.buf, `,"timestamp":`...)
		b.buf = AppendDecimal(b.buf, b.time, 6)
	}
	if b.Backfill != Live {
		b.buf = append(append(b.buf, `,"backfill":`...), b.Backfill.JSON()...)
	}
	b.buf = append(b.buf, `,"sensors":{`...)
}

// Reading adds a value under sensors. NaN and infinities are written as null, which is counted and
// gives no reading.
func (b *Builder) Reading(name string, v Value) {
	b.sensor(name)
	if v.Kind == KindFloat64 {
		b.buf = appendFloat(b.buf, v.Float64())
	} else {
		b.buf = v.AppendJSON(b.buf)
	}
}

// Text adds a string under sensors, where "21.5" and "on" are readings and other texts states.
func (b *Builder) Text(name, text string) {
	b.sensor(name)
	b.buf = appendQuoted(b.buf, text)
}

// Raw adds a value under sensors that is JSON already. It must be valid.
func (b *Builder) Raw(name string, json []byte) {
	b.sensor(name)
	b.buf = append(b.buf, json...)
}

// Status sets the quality of the value that was added last.
func (b *Builder) Status(s Status) {
	if s == StatusGood {
		return
	}
	if len(b.quality) > 0 {
		b.quality = append(b.quality, ',')
	}
	b.quality = appendQuoted(append(appendQuoted(b.quality, b.last), ':'), string(s))
}

// Attribute adds a text under metadata, where it stays as it is.
func (b *Builder) Attribute(key, value string) {
	if len(b.attributes) > 0 {
		b.attributes = append(b.attributes, ',')
	}
	b.attributes = append(appendQuoted(b.attributes, key), ':')
	b.attributes = appendQuoted(b.attributes, value)
}

// Drop takes the last message back. It may be called once after each Begin.
func (b *Builder) Drop() {
	b.buf, b.attributes, b.quality = b.buf[:b.begin], b.attributes[:0], b.quality[:0]
	b.count -= b.parts
	b.begin = -1
}

// Count is the number of messages. One that has more values than SensorsMax counts as several,
// because it is written as such.
func (b *Builder) Count() int { return b.count }

// Len is about the number of bytes that Payload returns.
func (b *Builder) Len() int { return len(b.buf) + len(b.attributes) + len(b.quality) }

// Payload closes the array and returns it, empty without a message. It is valid until Reset, which
// must be called before the next Begin.
func (b *Builder) Payload() []byte {
	if b.count > 0 && !b.closed {
		b.end()
		b.buf = append(b.buf, ']')
		b.closed = true
	}
	return b.buf
}

// Reset forgets all messages and keeps the memory.
func (b *Builder) Reset() {
	*b = Builder{Backfill: b.Backfill, buf: b.buf[:0], attributes: b.attributes[:0], quality: b.quality[:0]}
}

// sensor writes the name of a value.
func (b *Builder) sensor(name string) {
	switch b.sensors {
	case 0:
	case SensorsMax:
		b.endSensors()
		b.buf = append(b.buf, '}') // the attributes come with the last part
		b.parts++
		b.open()
	default:
		b.buf = append(b.buf, ',')
	}
	b.sensors++
	b.last = name
	b.buf = append(appendQuoted(b.buf, name), ':')
}

func (b *Builder) endSensors() {
	b.buf = append(b.buf, '}')
	if len(b.quality) > 0 {
		b.buf = append(append(append(b.buf, `,"quality":{`...), b.quality...), '}')
		b.quality = b.quality[:0]
	}
}

// end closes the last message, if there is one that is open.
func (b *Builder) end() {
	if b.count == 0 || b.begin < 0 {
		return
	}
	b.endSensors()
	if len(b.attributes) > 0 {
		b.buf = append(b.buf, `,"metadata":{`...)
		b.buf = append(b.buf, b.attributes...)
		b.buf = append(b.buf, '}')
		b.attributes = b.attributes[:0]
	}
	b.buf = append(b.buf, '}')
}

// appendFloat writes the shortest digits that give f again. Without an exponent, where that is
// not long, because such numbers are kept as integers and decimals, which take less room.
func appendFloat(dst []byte, f float64) []byte {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return append(dst, "null"...)
	}
	format := byte('f')
	if a := math.Abs(f); a != 0 && a < 1e-9 || a >= 1e16 {
		format = 'e'
	}
	return strconv.AppendFloat(dst, f, format, -1, 64)
}

// appendQuoted writes a JSON string.
func appendQuoted(dst []byte, s string) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	from := 0
	for i := 0; i < len(s); {
		c := s[i]
		if c >= ' ' && c != '"' && c != '\\' && c < utf8.RuneSelf {
			i++
			continue
		}
		size := 1
		if c >= utf8.RuneSelf {
			var r rune
			if r, size = utf8.DecodeRuneInString(s[i:]); r != utf8.RuneError || size > 1 {
				i += size
				continue
			}
		}
		dst = append(dst, s[from:i]...)
		switch {
		case c >= utf8.RuneSelf:
			dst = append(dst, "\uFFFD"...)
		case c < ' ':
			dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		default:
			dst = append(dst, '\\', c)
		}
		i += size
		from = i
	}
	return append(append(dst, s[from:]...), '"')
}
