package datafile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/sluice-iot/sluice/internal/lib/spreadsheet"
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
	Time         int64    // microseconds since the epoch
	Timed        bool     // the file has times
	Values       []Value  // good numbers and booleans
	Marked       []Value  // text states, and values that are not good
	Absent       []Value  // the sensors that have no value, as null
	Attributes   []Value  // texts that describe the device
	Bad          []string // cells that cost themselves, with the reason
	Message      []byte   // of KindMessages: the text, and nothing above
}

// Value is a cell that holds a number, a boolean or a text.
type Value struct {
	Sensor string
	Key    []byte // the sensor's name in JSON, with a colon
	Text   []byte // the value in JSON, with the digits of the file
	Bool   bool
	Status telemetry.Status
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

// reader turns records into rows.
type reader struct {
	rs         records
	f          *Format
	clock      clock
	marks      marks
	missing    missing
	units      map[uint64]string // see seriesUnit
	attributes []sensorColumn
	device     []part
	times      [][]part // a record gives a row for each; the first is nil in a file without times
	group      int      // the next of them
	sensor     []part   // of a file with one value a row
	values     []sensorColumn
	width      int // of a record, 0 for any
	rec        record
	joined     []byte
	names      map[string]*sensorColumn // of sensors that rows name
	lastName   string                   // the cell that gave lastID
	lastID     string
	messages   bool
	later      later
	byColumn   func(device, sensor string) bool // see Rows.NameByColumn; may be nil
}

func newReader(f *Format, rs records) (*reader, error) {
	r := &reader{rs: rs, f: f, messages: f.Kind == KindMessages, names: map[string]*sensorColumn{}}
	r.times, r.missing, r.units = make([][]part, 1), newMissing(f.NoValue), map[uint64]string{}
	if r.messages {
		return r, nil
	}
	var err error
	if r.clock, err = f.boundedClock(); err != nil {
		return nil, err
	}
	if f.Kind == KindLineProtocol {
		r.clock.unit = unitSeconds // of the payload
		return r, nil
	}
	r.marks = marks{decimal: '.'}
	if f.Decimal != "" {
		r.marks.decimal = f.Decimal[0]
	}
	if f.Thousands != "" {
		r.marks.thousands = f.Thousands[0]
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
		if r.times[0], err = f.timeParts(f.Time, f.HourEnds); err != nil {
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
		case c.Is == IsAttribute:
			r.attributes = append(r.attributes, sensorColumn{column: i, name: c.Name, key: append(quote(c.Name), ':')})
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
	return r.link()
}

func newSensor(name string) (*sensorColumn, error) {
	if !validSensor(name) {
		return nil, fmt.Errorf("invalid sensor name %q (must be 1 to %d bytes of UTF-8 without control characters)", name, telemetry.NameBytesMax)
	}
	return &sensorColumn{name: name, key: append(quote(name), ':'), coordinate: isCoordinate(name)}, nil
}

// next reads a row. io.EOF says that there is none any more.
func (r *reader) next(row *Row) error {
	var err error
	if r.group == 0 {
		err = r.rs.next(&r.rec)
	}
	rec := &r.rec
	*row = Row{
		Line: rec.line, Last: rec.last, More: rec.more, Offset: rec.offset, Next: rec.next, Blank: rec.blank, Err: rec.err, Timed: r.times[r.group] != nil,
		Values: row.Values[:0], Marked: row.Marked[:0], Absent: row.Absent[:0], Attributes: row.Attributes[:0], Bad: row.Bad[:0],
	}
	switch {
	case err != nil:
		return err
	case row.Blank || row.Err != nil || rec.valueless:
	case r.messages:
		row.Message = rec.raw
	case r.f.Kind == KindLineProtocol:
		row.Err = r.point(row, rec.raw)
	case r.width > 0 && (len(rec.cells) < r.width || len(bytes.Join(rec.cells[r.width:], nil)) > 0):
		row.Err = fmt.Errorf("%d fields, expected %d", len(rec.cells), r.width)
	default:
		if row.Blank = (len(r.times) > 1 || rec.envelope) && r.groupEnded(); !row.Blank {
			row.Err = r.read(row, rec.cells)
		}
		r.group = (r.group + 1) % len(r.times)
		row.More = row.More || r.group > 0
	}
	if row.Err != nil {
		row.Values, row.Marked = row.Values[:0], row.Marked[:0]
		row.Absent = row.Absent[:0]
	}
	return nil
}

// groupEnded reports whether the series of the current time column have no value in this record.
func (r *reader) groupEnded() bool {
	for i := range r.values {
		if v := &r.values[i]; v.group == r.group && len(cellAt(r.rec.cells, v.column)) > 0 {
			return false
		}
	}
	return true
}

// read gives the cells of a record their meaning.
func (r *reader) read(row *Row, cells [][]byte) (err error) {
	if row.Device, err = r.deviceOf(cells); err != nil {
		return err
	}
	var sensor *sensorColumn
	if len(r.sensor) > 0 {
		if sensor, err = r.named(r.join(r.sensor, cells), ""); err != nil {
			return err
		}
	}
	if moment := r.times[r.group]; moment != nil {
		row.Time, err = r.clock.micros(r.join(moment, cells), func() string {
			if sensor != nil {
				return row.Device + "\x00" + sensor.name
			}
			return row.Device + "\x00" + strconv.Itoa(r.group)
		})
		if err != nil {
			if len(moment) > 1 {
				return fmt.Errorf("time from multiple columns: %w", err)
			}
			return fmt.Errorf("column %s: %w", r.f.Columns[moment[0].column].Name, err)
		}
	}
	if r.later.keys != nil || len(r.later.watch) > 0 {
		r.lookOut(row, cells)
	}
	for i := range r.values {
		if v := &r.values[i]; v.group == r.group && (!r.rec.again || r.f.Columns[max(0, v.column-1)].Name == clockName) {
			r.value(row, v, sensor, cells)
		}
	}
	for _, a := range r.attributes {
		if cell := cellAt(cells, a.column); !isEmpty(cell) {
			row.Attributes = append(row.Attributes, Value{Sensor: a.name, Key: a.key, Text: quote(string(cell))})
		}
	}
	if r.f.Elder != nil && !row.Timed && len(row.Bad) > 0 {
		return errors.New(row.Bad[0])
	}
	return nil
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
	stored := telemetry.Key{Sensor: spreadsheet.Unprotect(string(name))}
	if r.f.Kind == KindParquet {
		stored = telemetry.ParseKey(string(name))
	}
	s, err := newSensor(stored.Sensor)
	if err != nil {
		return nil, err
	}
	s.stored = stored
	if len(r.names) > 10*telemetry.SensorsMax {
		clear(r.names)
	}
	r.names[string(name)] = s
	return s, nil
}

func (r *reader) deviceOf(cells [][]byte) (string, error) {
	raw := r.join(r.device, cells)
	if string(raw) == r.lastName && r.lastID != "" {
		return r.lastID, nil
	}
	name := spreadsheet.Unprotect(string(raw))
	id := name
	if !telemetry.ValidDeviceID(id) && !isEmpty(raw) && !strings.ContainsFunc(name, unicode.IsControl) {
		id = telemetry.DeviceIDOf(name)
	}
	if !telemetry.ValidDeviceID(id) {
		return "", fmt.Errorf("device %q: %w", clip([]byte(name)), telemetry.ErrDeviceID)
	}
	r.lastName, r.lastID = string(raw), id
	return id, nil
}

// join puts the parts together; the result is valid until the next call.
func (r *reader) join(parts []part, cells [][]byte) []byte {
	r.joined = appendParts(r.joined[:0], parts, cells)
	return r.joined
}
