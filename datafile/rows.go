package datafile

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/text/encoding"

	"github.com/sluice-iot/sluice/internal/spreadsheet"
	"github.com/sluice-iot/sluice/telemetry"
)

// Row is one row as it is understood. It belongs to the caller until the next one.
type Row struct {
	Line, Last   int64 // lines of the file that it takes, from 1; File.Unit says what is counted
	More         bool  // the line goes on with the next row
	Offset, Next int64 // of its first byte and of the byte behind it, unpacked
	Blank        bool  // there is nothing to read: an empty line, a title, the names
	Err          error // why nothing of it can be used
	Device       string
	Time         int64 // microseconds since the epoch
	Timed        bool  // the file has times
	Values       []Value
	Bad          []string // cells that cost themselves, with the reason
	Message      []byte   // of KindMessages: the text, and nothing above
}

// Value is a cell that holds a number, or true or false.
type Value struct {
	Sensor string
	Key    []byte // the sensor's name in JSON, with a colon
	Text   []byte // the value in JSON, with the digits of the file
	Bool   bool
}

// Float is the value as a number: 1 and 0 for true and false.
func (v *Value) Float() float64 {
	if v.Bool {
		if v.Text[0] == 't' {
			return 1
		}
		return 0
	}
	f, _ := strconv.ParseFloat(string(v.Text), 64) // it has been read
	return f
}

// part of a template: a column, or fixed text.
type part struct {
	column int // -1 for text
	text   string
	hour   bool // a number from 1 to 24, written as that of the hour's beginning
}

// write appends what a part says in a row.
func (p *part) write(b, cell []byte) []byte {
	if p.hour && isDigits(cell) && len(cell) < 3 && atoi(cell) > 0 {
		return strconv.AppendInt(b, int64(atoi(cell))-1, 10)
	}
	return append(b, cell...)
}

// template reads the name of a column, or text with columns in braces.
func (f *Format) template(what, text string) (parts []part, err error) {
	i, err := f.column(what, text)
	if err == nil {
		return []part{{column: i}}, nil
	}
	if !strings.ContainsAny(text, "{}") {
		return nil, err
	}
	for rest := text; rest != ""; {
		fixed, after, open := strings.Cut(rest, "{")
		if strings.Contains(fixed, "}") {
			return nil, fmt.Errorf("%s template %q has a } without {: write {COLUMN}", what, text)
		}
		if fixed != "" {
			parts = append(parts, part{column: -1, text: fixed})
		}
		if !open {
			break
		}
		name, tail, closed := strings.Cut(after, "}")
		if !closed {
			return nil, fmt.Errorf("%s template %q has a { without }: write {COLUMN}", what, text)
		}
		i, err := f.column(what, name)
		if err != nil {
			return nil, err
		}
		parts, rest = append(parts, part{column: i}), tail
	}
	return parts, nil
}

// timeParts is the template of the time.
func (f *Format) timeParts() ([]part, error) {
	parts, err := f.template("time", f.Time)
	if err == nil && f.HourEnds {
		parts[len(parts)-1].hour = true
	}
	return parts, err
}

// reader turns records into rows.
type reader struct {
	rs       records
	f        *Format
	clock    clock
	decoder  *encoding.Decoder
	marks    marks
	noValue  map[string]bool
	device   []part
	moment   []part
	sensor   []part // of a file with one value a row
	values   []sensorColumn
	width    int // of a record, 0 for any
	rec      record
	joined   []byte
	names    map[string]*sensorColumn // of sensors that rows name
	lastID   string
	messages bool
	later    later
}

type sensorColumn struct {
	column int
	name   string
	key    []byte // "name": in JSON
	unit   string
}

func newReader(f *Format, rs records) (*reader, error) {
	r := &reader{rs: rs, f: f, messages: f.Kind == KindMessages, names: map[string]*sensorColumn{}}
	if r.messages {
		return r, nil
	}
	z, err := newZone(f.TimeZone)
	if err != nil {
		return nil, err
	}
	if z != nil {
		z.descending = f.Newest
	}
	r.clock = clock{unit: f.TimeUnit, layout: f.TimeLayout, order: f.DateOrder, base: f.TimeBase, step: f.TimeStep, zone: z, minutes: -1, elder: f.Elder != nil}
	if r.decoder, err = decoderOf(f.Encoding); err != nil {
		return nil, err
	}
	r.marks = marks{decimal: '.'}
	if f.Decimal != "" {
		r.marks.decimal = f.Decimal[0]
	}
	if f.Thousands != "" {
		r.marks.thousands = f.Thousands[0]
	}
	if len(f.NoValue) > 0 {
		r.noValue = map[string]bool{}
		for _, w := range f.NoValue {
			r.noValue[w] = true
		}
	}
	if f.Kind == KindCSV {
		r.width = len(f.Columns)
	}
	return r, r.columns()
}

// columns finds the parts of a row.
func (r *reader) columns() (err error) {
	f := r.f
	switch {
	case f.DeviceID != "":
		r.device = []part{{column: -1, text: f.DeviceID}}
	case f.Device == "":
		return errors.New("no device column found: use --device or --device-id")
	default:
		if r.device, err = f.template("device", f.Device); err != nil {
			return err
		}
	}
	if f.Time != "" && f.Time != NoTime {
		if r.moment, err = f.timeParts(); err != nil {
			return err
		}
	}
	several := 0
	for _, c := range f.Columns {
		if c.Is == IsValue {
			several++
		}
	}
	for i, c := range f.Columns {
		switch {
		case c.Is == IsSensor:
			if len(r.sensor) > 0 {
				r.sensor = append(r.sensor, part{column: -1, text: "."})
			}
			r.sensor = append(r.sensor, part{column: i})
		case c.Is == IsValue:
			s := sensorColumn{column: i, unit: c.Unit}
			if several > 1 {
				s.name = "." + c.Name
			}
			r.values = append(r.values, s)
		case isSensor(c.Is):
			s, err := newSensor(c.Is)
			if err != nil {
				return fmt.Errorf("column %d: %w", i+1, err)
			}
			s.column, s.unit = i, c.Unit
			r.values = append(r.values, *s)
		}
	}
	if f.Elder != nil {
		slices.SortFunc(r.values, func(a, b sensorColumn) int {
			return cmp.Compare(slices.Index(f.Elder, a.name), slices.Index(f.Elder, b.name))
		})
	}
	return nil
}

func newSensor(name string) (*sensorColumn, error) {
	if !validSensor(name) {
		return nil, fmt.Errorf("invalid sensor name %q (must be 1 to %d bytes of UTF-8 without control characters)", name, telemetry.NameBytesMax)
	}
	key, err := json.Marshal(name)
	if err != nil {
		return nil, err
	}
	return &sensorColumn{name: name, key: append(key, ':')}, nil
}

// next reads a row. io.EOF says that there is none any more.
func (r *reader) next(row *Row) error {
	err := r.rs.next(&r.rec)
	rec := &r.rec
	*row = Row{Line: rec.line, Last: rec.last, More: rec.more, Offset: rec.offset, Next: rec.next, Blank: rec.blank, Err: rec.err, Values: row.Values[:0], Bad: row.Bad[:0], Timed: r.moment != nil}
	switch {
	case err != nil:
		return err
	case row.Blank || row.Err != nil:
		return nil
	case r.messages:
		row.Message = rec.raw
		return nil
	}
	row.Err = r.read(row, rec.cells)
	if row.Err != nil {
		row.Values = row.Values[:0]
	}
	return nil
}

// read gives the cells of a record their meaning.
func (r *reader) read(row *Row, cells [][]byte) (err error) {
	if r.width > 0 && len(cells) != r.width {
		extra := cells[min(len(cells), r.width):]
		if len(cells) < r.width || slices.ContainsFunc(extra, func(c []byte) bool { return len(c) > 0 }) {
			return fmt.Errorf("%d fields, expected %d", len(cells), r.width)
		}
	}
	if row.Device, err = r.deviceOf(cells); err != nil {
		return err
	}
	var sensor *sensorColumn
	if len(r.sensor) > 0 {
		if sensor, err = r.named(r.join(r.sensor, cells), ""); err != nil {
			return err
		}
	}
	if r.moment != nil {
		row.Time, err = r.clock.micros(r.join(r.moment, cells), func() string {
			if sensor != nil {
				return row.Device + "\x00" + sensor.name
			}
			return row.Device
		})
		if err != nil {
			if len(r.moment) > 1 {
				return fmt.Errorf("time from multiple columns: %w", err)
			}
			return fmt.Errorf("column %s: %w", r.f.Columns[r.moment[0].column].Name, err)
		}
	}
	if r.later.keys != nil || len(r.later.watch) > 0 {
		r.lookOut(row, cells)
	}
	for i := range r.values {
		if v := &r.values[i]; v.column < len(cells) && (!r.rec.again || r.f.Columns[max(0, v.column-1)].Name == clockName) {
			r.value(row, v, sensor, cells[v.column])
		}
	}
	if r.f.Elder != nil && !row.Timed && len(row.Bad) > 0 {
		return errors.New(row.Bad[0])
	}
	return nil
}

// value adds the value of a cell to a row, or what is wrong with it.
func (r *reader) value(row *Row, v, sensor *sensorColumn, cell []byte) {
	if isEmpty(cell) {
		return
	}
	column := r.f.Columns[v.column].Name
	if sensor != nil {
		if v.name != "" {
			var err error
			if sensor, err = r.named([]byte(sensor.name), v.name); err != nil {
				row.Bad = append(row.Bad, err.Error())
				return
			}
		}
		v = &sensorColumn{name: sensor.name, key: sensor.key, unit: v.unit}
	}
	text, unit, k, err := r.marks.number(cell)
	if k == kindNumber && err == nil && unit != "" && v.unit != "" && unit != v.unit {
		if same, ok := convert(text, unit, v.unit); ok {
			text, unit = same, v.unit
		}
	}
	switch {
	case err != nil:
		row.Bad = append(row.Bad, fmt.Sprintf("column %s: %q %v", column, cell, err))
	case k == kindNumber && unit != "" && v.unit != "" && unit != v.unit:
		row.Bad = append(row.Bad, fmt.Sprintf("column %s: %q cannot be converted to the column's unit (%s)", column, cell, v.unit))
	case k == kindNumber:
		row.Values = append(row.Values, Value{Sensor: v.name, Key: v.key, Text: text})
	case r.noValue[string(cell)]:
	default:
		if b, ok := boolean(cell, r.f.Words); ok {
			row.Values = append(row.Values, Value{Sensor: v.name, Key: v.key, Text: strconv.AppendBool(nil, b), Bool: true})
			return
		}
		row.Bad = append(row.Bad, fmt.Sprintf("column %s: %q is not a number", column, clip(cell)))
	}
}

// clip shortens what a person is shown.
func clip(cell []byte) string {
	const shownBytes = 100
	if len(cell) <= shownBytes {
		return string(cell)
	}
	return strings.ToValidUTF8(string(cell[:shownBytes]), "") + "..."
}

// named is the sensor of a row that names it. Files have few of them; when there are more than a message
// may have, the names are forgotten from time to time.
func (r *reader) named(name []byte, behind string) (*sensorColumn, error) {
	if behind != "" {
		name = append(append(r.joined[:0:0], name...), behind...)
	}
	if s := r.names[string(name)]; s != nil {
		return s, nil
	}
	full := text(name, r.decoder)
	s, err := newSensor(spreadsheet.Unprotect(full))
	if err != nil {
		return nil, err
	}
	if len(r.names) > 10*telemetry.SensorsMax {
		clear(r.names)
	}
	r.names[string(name)] = s
	return s, nil
}

func (r *reader) deviceOf(cells [][]byte) (string, error) {
	raw := r.join(r.device, cells)
	if string(raw) == r.lastID && r.lastID != "" {
		return r.lastID, nil
	}
	id := spreadsheet.Unprotect(text(raw, r.decoder))
	if !telemetry.ValidDeviceID(id) {
		return "", fmt.Errorf("device %q: %w", clip([]byte(id)), telemetry.ErrDeviceID)
	}
	r.lastID = id
	return id, nil
}

// join puts the parts together; the result is valid until the next call.
func (r *reader) join(parts []part, cells [][]byte) []byte {
	if len(parts) == 1 {
		switch c := parts[0].column; {
		case c < 0:
			r.joined = append(r.joined[:0], parts[0].text...)
			return r.joined
		case c < len(cells):
			return cells[c]
		}
		return nil
	}
	r.joined = r.joined[:0]
	for _, p := range parts {
		if p.column < 0 {
			r.joined = append(r.joined, p.text...)
		} else if p.column < len(cells) {
			r.joined = p.write(r.joined, cells[p.column])
		}
	}
	return r.joined
}
