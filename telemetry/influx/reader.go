package influx

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/influxdata/line-protocol/v2/lineprotocol"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/series"
)

// A payload ends with the point that reaches one of these: enough for a block of the log, and far
// below what a payload may have.
const (
	payloadBytes  = 64 << 10
	payloadPoints = 512
)

const (
	rejectedMax = 100 // reasons that are kept
	// openMax is how often a point is read anew because a string goes on in the next line.
	openMax = 64
)

// Rejection says why a line is no point.
type Rejection struct {
	Line   int // from 1
	Reason string
}

// Reader reads the points of one body, by one goroutine.
type Reader struct {
	lines     lines
	namer     *series.Namer
	precision Precision
	builder   telemetry.Builder
	fields    []field
	status    telemetry.Status // of these fields
	rejected  []Rejection
	dropped   int

	// For plain lines.
	key      seriesKey
	shapes   shapes
	time     int64  // of the previous point
	timeText []byte // as it was written
}

// field is a field of the point at hand; its slices point into the line.
type field struct {
	key, value []byte
	number     telemetry.Value // if value is nil
	text       bool
}

// NewReader reads from r. Times are in units of precision.
func NewReader(r io.Reader, rule series.Rule, precision Precision) *Reader {
	return &Reader{lines: lines{r: r, number: 1}, namer: series.NewNamer(rule), shapes: newShapes(rule), precision: precision}
}

// Next appends the messages of the following points to dst as one payload, and gives the line of
// the first. io.EOF ends the body, any other error is that of the reader below; the points before it
// came earlier.
func (r *Reader) Next(dst []byte) (payload []byte, line int, err error) {
	r.builder.Reset()
	for r.builder.Len() < payloadBytes && r.builder.Count() < payloadPoints {
		number := r.lines.number
		if err = r.point(); err != nil {
			break
		}
		if line == 0 && r.builder.Count() > 0 {
			line = number
		}
	}
	if r.builder.Count() == 0 {
		return dst, r.lines.number, err
	}
	return append(dst, r.builder.Payload()...), line, nil // the error, if any, comes again
}

// Rejected lists the lines that were no points so far, the first 100 of them, and counts all.
func (r *Reader) Rejected() (list []Rejection, count int) { return r.rejected, r.dropped }

func (r *Reader) reject(line int, format string, args ...any) {
	r.dropped++
	if len(r.rejected) < rejectedMax {
		r.rejected = append(r.rejected, Rejection{line, fmt.Sprintf(format, args...)})
	}
}

// point reads one line, or several where a string goes on.
func (r *Reader) point() error {
	l := &r.lines
	end, err := l.end(0)
	if errors.Is(err, errLineTooLong) {
		r.reject(l.number, lineTooLongFmt, lineBytesMax)
		l.skip()
		return nil
	}
	if err != nil {
		return err
	}
	text := l.buf[l.begin : l.begin+end]
	if t := bytes.TrimLeft(text, " \t\r\n"); len(t) == 0 || t[0] == '#' {
		l.take(end)
		return nil
	}
	err = r.parse(text)
	if isOpen(err) {
		// The string goes on behind the line break, or its quote is missing: then that costs only
		// this line.
		whole, e := r.continued(end)
		if e != nil {
			return e
		}
		if whole > 0 {
			err, end = nil, whole
		}
	}
	if err != nil {
		r.reject(l.number, "%s", reason(err))
	}
	l.take(end)
	return nil
}

// continued reads a point with a string that is still open after end bytes, and returns how many it
// has; 0 if it is none.
func (r *Reader) continued(end int) (int, error) {
	l := &r.lines
	for tries := 0; tries < openMax; {
		next, err := l.end(end)
		if errors.Is(err, errLineTooLong) || err == io.EOF {
			return 0, nil
		}
		if err != nil {
			return 0, err
		}
		if hasQuote(l.buf[l.begin+end : l.begin+next]) {
			tries++
			if err := r.parse(l.buf[l.begin : l.begin+next]); err == nil {
				return next, nil
			} else if !isOpen(err) {
				return 0, nil
			}
		}
		end = next
	}
	return 0, nil
}

// hasQuote reports whether a string that is open ends in text.
func hasQuote(text []byte) bool {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return true
		}
	}
	return false
}

// isOpen reports whether a string is not closed at the end of the text.
func isOpen(err error) bool {
	return err != nil && strings.Contains(err.Error(), "expected closing quote")
}

// reason is an error without the place in the text of one point.
func reason(err error) string {
	var d *lineprotocol.DecodeError
	if errors.As(err, &d) {
		return fmt.Sprintf("column %d: %v", d.Column, d.Err)
	}
	return err.Error()
}

// parse adds the point in text.
func (r *Reader) parse(text []byte) error {
	d := lineprotocol.NewDecoderWithBytes(text)
	if !d.Next() {
		return nil
	}
	measurement, err := d.Measurement()
	if err != nil {
		return err
	}
	r.namer.Begin(measurement)
	r.status = telemetry.StatusGood
	for {
		key, value, err := d.NextTag()
		if err != nil {
			return err
		}
		if key == nil {
			break
		}
		r.namer.Label(key, value)
		r.noteQuality(key, value)
	}
	if key := r.namer.Repeated(); key != "" {
		return fmt.Errorf("duplicate tag %q", key)
	}
	r.fields = r.fields[:0]
	for {
		f, err := nextField(d)
		if err != nil {
			return err
		}
		if f.key == nil {
			break
		}
		r.fields = append(r.fields, f)
		r.noteQuality(f.key, f.value)
	}
	at := int64(telemetry.NoTime)
	stamp, err := d.TimeBytes()
	if err != nil {
		return err
	}
	if stamp != nil {
		t, err := strconv.ParseInt(string(stamp), 10, 64)
		if err != nil {
			return fmt.Errorf("time %q is not a 64-bit integer", stamp)
		}
		if at, err = r.precision.micros(t); err != nil {
			return err
		}
	}
	r.write(at)
	return nil
}

func (r *Reader) noteQuality(key, value []byte) {
	if string(key) == series.QualityField {
		r.status, _ = series.ParseQuality(string(value))
	}
}

func (r *Reader) write(at int64) {
	b := &r.builder
	b.Begin(r.namer.Device(), at)
	r.namer.Attributes(b)
	for i := range r.fields {
		f := &r.fields[i]
		switch {
		case f.text:
			r.namer.Text(b, f.key, string(f.value), r.status)
			continue
		case f.value != nil:
			b.Raw(r.namer.Describe(b, f.key), f.value)
		default:
			b.Reading(r.namer.Describe(b, f.key), f.number)
		}
		b.Status(r.status)
	}
}

// nextField reads a field; without a key there is none left.
func nextField(d *lineprotocol.Decoder) (field, error) {
	key, kind, data, err := d.NextFieldBytes()
	if err != nil || key == nil {
		return field{}, err
	}
	if (kind == lineprotocol.Float || kind == lineprotocol.Int || kind == lineprotocol.Uint) && isPlain(data, kind) {
		return field{key: key, value: data}, nil
	}
	v, err := lineprotocol.NewValueFromBytes(kind, data)
	if err != nil {
		return field{}, fmt.Errorf("field %q: %w", key, err)
	}
	f := field{key: key}
	switch kind {
	case lineprotocol.String:
		f.text, f.value = true, data
	case lineprotocol.Bool:
		f.number.Kind = telemetry.KindBool
		if v.BoolV() {
			f.number.Mantissa = 1
		}
	case lineprotocol.Int:
		f.number = telemetry.Value{Kind: telemetry.KindInt64, Mantissa: v.IntV()}
	case lineprotocol.Uint:
		f.value = strconv.AppendUint(nil, v.UintV(), 10) // the scanner reports digits that it cannot keep
	default:
		f.number = telemetry.FloatValue(v.FloatV())
	}
	return f, nil
}

// isPlain reports whether a number is one of JSON as it is written, without exponent and in the
// range of its type: most are, and keep their digits.
func isPlain(b []byte, kind lineprotocol.ValueKind) bool {
	decimals := kind == lineprotocol.Float
	digits := 18 // are in range whatever they say
	if decimals {
		digits = 25 // more than the shortest form of any float has
	}
	if len(b) > 0 && b[0] == '-' && kind != lineprotocol.Uint {
		b = b[1:]
	}
	if len(b) == 0 || len(b) > digits || b[0] == '0' && len(b) > 1 && b[1] != '.' {
		return false
	}
	for i, c := range b {
		if c-'0' > 9 && (c != '.' || !decimals || i == 0 || i == len(b)-1) {
			return false
		}
		if c == '.' {
			decimals = false // one is enough
		}
	}
	return true
}
