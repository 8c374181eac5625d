package influx

import (
	"math"
	"strconv"
	"unsafe"

	"github.com/influxdata/line-protocol/v2/lineprotocol"

	"github.com/sluice-iot/sluice/telemetry"
)

// Most lines are plain: printable ASCII without escapes, with numbers and booleans only. They become messages directly,
// instead of JSON that is parsed again. This path only has to be right when it accepts a line, and leaves all others to Next.

// messagesBytes ends a call of NextMessages with wide points before payloadPoints does.
const messagesBytes = 256 << 10

// NextMessages decodes the following lines while they are plain, into the memory of dst. The messages equal those that a
// telemetry.Scanner makes of the payloads of Next, without a receive time. It also returns the first line's number, and the
// messages' approximate memory. If there are none, the caller must call Next, which also reports errors and the end.
func (r *Reader) NextMessages(dst []telemetry.Message) (messages []telemetry.Message, line, bytes int) {
	l := &r.lines
	messages, line = dst[:0], l.number
	for n := 0; n < payloadPoints && bytes < messagesBytes; n++ {
		end, err := l.end(0)
		if err != nil {
			break
		}
		if n == cap(messages) {
			messages = append(messages, telemetry.Message{})
		}
		messages = messages[:n+1]
		m := &messages[n]
		*m = telemetry.Message{Readings: m.Readings[:0], Attributes: m.Attributes[:0]}
		if !r.plainPoint(l.buf[l.begin:l.begin+end], m) {
			return messages[:n], line, bytes
		}
		l.take(end)
		bytes += int(unsafe.Sizeof(*m)) + (len(m.Readings)+len(m.Attributes))*int(unsafe.Sizeof(telemetry.Reading{}))
	}
	return messages, line, bytes
}

func (r *Reader) plainPoint(text []byte, m *telemetry.Message) bool {
	if last := len(text) - 1; text[last] == '\n' {
		text = text[:last]
	}
	key := &r.key
	if !key.split(text) {
		return false
	}
	shape := r.shapes.of(key)
	if shape == nil || !shape.describe(key, m) {
		return false
	}
	rest, ok := r.plainFields(text[len(key.text):], shape, m)
	if !ok || !r.plainTime(rest, m) {
		return false
	}
	if shape.device < 0 { // last, because the namer reports the series to Rule.Unmatched
		key.begin(r.namer)
		m.Device = r.namer.Device()
	}
	return true
}

// plainFields reads the fields, beginning with the space before them.
func (r *Reader) plainFields(text []byte, s *shape, m *telemetry.Message) (rest []byte, ok bool) {
	s.line++
	for next := 0; ; next++ {
		text = text[1:]
		if next >= len(s.fields) || !s.fields[next].begins(text) {
			if next, ok = r.shapes.field(s, &r.key, text); !ok {
				return nil, false
			}
		}
		f := &s.fields[next]
		text = text[len(f.token):]
		value, n := plainValue(text)
		if n == 0 || f.line == s.line {
			return nil, false
		}
		f.line = s.line
		m.Readings = append(m.Readings, telemetry.Reading{Sensor: f.sensor, Value: value})
		if text = text[n:]; len(text) == 0 || text[0] != ',' {
			return text, true
		}
	}
}

// plainValue reads the number or boolean at the beginning of text. Its length is 0 if there is none.
func plainValue(text []byte) (v telemetry.Value, length int) {
	v, n := telemetry.ScanNumber(text)
	switch {
	case n == 0:
		return plainBool(text[:nameEnd(text, 0)])
	case v.Kind == telemetry.KindFloat64 && !isPlain(text[:n], lineprotocol.Float):
		return v, 0
	case v.Kind == telemetry.KindFloat64 && math.Abs(v.Float64()) >= 1<<53: // the scanner reports digits that it cannot keep
		return v, 0
	case v.Kind == telemetry.KindInt64 && n < len(text) && (text[n] == 'i' || text[n] == 'u' && v.Mantissa >= 0):
		return v, n + 1
	}
	return v, n
}

func plainBool(word []byte) (v telemetry.Value, length int) {
	switch string(word) {
	case "t", "T", "true", "True", "TRUE":
		return telemetry.Value{Kind: telemetry.KindBool, Mantissa: 1}, len(word)
	case "f", "F", "false", "False", "FALSE":
		return telemetry.Value{Kind: telemetry.KindBool}, len(word)
	}
	return v, 0
}

// plainTime reads the rest of a line after its fields.
func (r *Reader) plainTime(text []byte, m *telemetry.Message) bool {
	if m.NoTime = len(text) == 0; m.NoTime {
		return true
	}
	if string(text) != string(r.timeText) { // neighbouring points often have the same time
		t, err := strconv.ParseUint(string(text[1:]), 10, 63)
		if err != nil || text[0] != ' ' {
			return false
		}
		at, err := r.precision.micros(int64(t))
		if err != nil || at < year2000 || at >= year2100 {
			return false
		}
		r.time, r.timeText = at, append(r.timeText[:0], text...)
	}
	m.Time = r.time
	return true
}
