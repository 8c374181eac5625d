package datafile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/internal/lib/spreadsheet"
	"github.com/sluice-iot/sluice/telemetry"
)

// sensorColumn is a column of values, a sensor that rows name, or both.
type sensorColumn struct {
	column     int
	name       string
	key        []byte // "name": in JSON
	unit       string
	coordinate bool
	stored     telemetry.Key // of a row in one of Sluice's own Parquet files

	group                          int   // index in reader.times
	qualities, units, alternatives []int // companion columns
}

// value adds the value of a column to a row, or what is wrong with it. named is the sensor that the row names, if any.
func (r *reader) value(row *Row, v, named *sensorColumn, cells [][]byte) {
	cell, column := cellAt(cells, v.column), &r.f.Columns[v.column]
	source := column.Name
	for _, i := range v.alternatives {
		if other := cellAt(cells, i); isEmpty(cell) && len(other) > 0 {
			source = r.f.Columns[i].Name
			cell = spellBoolean(source, other)
		}
	}
	absent := isAbsence(cell)
	if isEmpty(cell) && !absent && !(column.States && column.Is != IsValue && isNamedState(cell)) || r.missing.words[string(cell)] {
		return
	}
	sensor, err := r.sensorOf(v, named)
	if err == nil && r.byColumn != nil && r.byColumn(row.Device, sensor.name) {
		sensor, err = r.named([]byte(sensor.name), "."+source)
	}
	switch {
	case absent && err == nil:
		row.Absent = append(row.Absent, Value{Sensor: sensor.name, Key: sensor.key, Text: []byte("null")})
		return
	case absent:
		return
	case err != nil:
		row.Bad = append(row.Bad, err.Error())
		return
	}
	out := Value{Sensor: sensor.name, Key: sensor.key, Status: sensor.stored.Status}
	for _, i := range v.qualities {
		// Of several qualities, the last that is not good counts: details follow the summary.
		out.Status = cmp.Or(sensor.stored.Status, statusOf(r.f.Columns[i].Codes, string(cellAt(cells, i))), out.Status)
	}
	if r.declaredInvalid(v, cells) {
		out.Status = telemetry.StatusGood
	}
	if sensor.stored.IsText {
		out.Text = quote(sensor.stored.Text)
	} else if out.Text, err = r.number(row, v, sensor, cell, cells); err == errNotNumber {
		err = r.word(&out, column, cell)
	}
	if err != nil {
		row.Bad = append(row.Bad, fmt.Sprintf("column %s: %q %v", column.Name, clip(cell), err))
	} else if out.Text != nil {
		row.add(out)
	}
}

// isAbsence reports whether a cell says that the sensor had no value, as the same word does in a message. Other words for
// an empty cell only mean that nothing was reported.
func isAbsence(cell []byte) bool {
	if len(cell) < len("nan") || !isEmpty(cell) {
		return false
	}
	switch string(bytes.ToLower(cell)) {
	case "null", "nan", "unavailable", "undefined":
		return true
	}
	return false
}

// declaredInvalid reports whether a row of Sluice's export has a number that was stored as good, and that a declaration excludes.
// It is stored as good again, so that a corrected declaration can still restore it.
func (r *reader) declaredInvalid(v *sensorColumn, cells [][]byte) bool {
	exported, invalid := false, false
	for _, i := range v.qualities {
		exported = exported || r.f.Columns[i].Codes == codesSluice
		invalid = invalid || string(cellAt(cells, i)) == string(telemetry.StatusInvalid)
	}
	return exported && invalid
}

// isNamedState reports whether a word for a missing number is a value among states, as in "alarm: none".
func isNamedState(cell []byte) bool {
	return bytes.EqualFold(cell, []byte("none")) || bytes.EqualFold(cell, []byte("unknown"))
}

func (r *reader) sensorOf(v, named *sensorColumn) (*sensorColumn, error) {
	switch {
	case named == nil:
		return v, nil
	case v.name == "":
		return named, nil
	}
	return r.named([]byte(named.name), v.name)
}

var errNotNumber = errors.New("is not a number")

// number returns a cell in JSON, with its sign and in the unit of its series, or nil for a missing value.
func (r *reader) number(row *Row, v, sensor *sensorColumn, cell []byte, cells [][]byte) ([]byte, error) {
	var beside []byte
	if len(v.units) > 0 {
		beside = cellAt(cells, v.units[0])
	}
	var hemisphere byte
	if v.coordinate || sensor.coordinate {
		cell, hemisphere = cutHemisphere(cell)
		if letter, ok := hemispheres[strings.ToLower(string(beside))]; ok {
			hemisphere, beside = letter, nil
		}
	}
	number, unit, k, err := r.marks.number(cell)
	switch {
	case err != nil:
		return nil, err
	case k != kindNumber:
		return nil, errNotNumber
	case r.missing.hasNumber(number):
		return nil, nil
	case (hemisphere == 'S' || hemisphere == 'W') && number[0] != '-':
		return append([]byte{'-'}, number...), nil
	}
	target := v.unit
	if unit == "" && !isEmpty(beside) {
		unit = string(beside)
		if target, err = r.seriesUnit(row, sensor.name, cmp.Or(target, unit)); err != nil {
			return nil, err
		}
	}
	if unit == "" || target == "" || unit == target || target == signedDegrees {
		return number, nil
	}
	if number, ok := convert(number, unit, target); ok {
		return number, nil
	}
	if unitSpellings.Replace(unit) == unitSpellings.Replace(target) {
		return number, nil
	}
	return nil, fmt.Errorf("in %s cannot be converted to the column's unit (%s)", shown(unit), shown(target))
}

// unitSpellings removes differences such as those between °C and degC, or m³ and m^3.
var unitSpellings = strings.NewReplacer("°", "", "º", "", "deg", "", "Deg", "", " ", "", "^", "", "²", "2", "³", "3", "µ", "u", "μ", "u")

// unitSeriesMax bounds the memory for the units of series to about 50 MB.
const unitSeriesMax = 1 << 20

// seriesUnit returns the first unit of a series, in which all its values are stored. The first row records it as an attribute.
func (r *reader) seriesUnit(row *Row, sensor, unit string) (string, error) {
	key := xxh3.HashStringSeed(sensor, xxh3.HashString(row.Device))
	if first, ok := r.units[key]; ok {
		return first, nil
	}
	if len(r.units) == unitSeriesMax {
		return "", fmt.Errorf("exceeds the limit of %d series with a unit column: split the file", unitSeriesMax)
	}
	r.units[key] = unit
	if name := sensor + ".unit"; validSensor(name) && validSensor(unit) && unit != plainUnits {
		row.Attributes = append(row.Attributes, Value{Sensor: name, Key: append(quote(name), ':'), Text: quote(unit)})
	}
	return unit, nil
}

// word reads a cell that is not a number as a boolean or a state.
func (r *reader) word(out *Value, column *Column, cell []byte) error {
	if b, ok := boolean(cell, r.f.Words && (!column.States || column.Is == IsValue)); ok {
		out.Text, out.Bool = strconv.AppendBool(nil, b), true
		return nil
	}
	// Malformed numbers, spreadsheet errors and JSON documents are not states.
	n, malformed := parseNumeral(cell)
	if !column.States || malformed && !n.read().bad || cell[0] == '#' && errorWords[strings.ToLower(string(cell))] || cell[0] == '{' && bytes.ContainsAny(cell, `":`) {
		return errNotNumber
	}
	state := spreadsheet.Unprotect(string(cell))
	if len(state) > telemetry.StateBytesMax {
		return fmt.Errorf("is longer than the %d bytes of a text state", telemetry.StateBytesMax)
	}
	out.Text = quote(state)
	return nil
}

func quote(s string) []byte {
	b, _ := json.Marshal(s) // a string always has an encoding
	return b
}

func (row *Row) add(v Value) {
	if v.Status != telemetry.StatusGood || v.Text[0] == '"' {
		row.Marked = append(row.Marked, v)
	} else {
		row.Values = append(row.Values, v)
	}
}

// link connects the value columns with their companions and times.
func (r *reader) link() error {
	templates := []string{""}
	for n := range r.values {
		v := &r.values[n]
		column := r.f.Columns[v.column]
		v.coordinate = column.Unit == signedDegrees || isCoordinate(column.Name)
		v.qualities, v.units, v.alternatives = r.f.companions(IsQuality, column.Name), r.f.companions(IsUnit, column.Name), r.f.companions(IsAlternative, column.Name)
		if v.group = slices.Index(templates, column.Time); v.group >= 0 {
			continue
		}
		parts, err := r.f.timeParts(column.Time, r.f.HourEnds)
		if err != nil {
			return err
		}
		v.group, templates, r.times = len(templates), append(templates, column.Time), append(r.times, parts)
	}
	for _, c := range r.f.Columns {
		if c.Of != "" && r.f.index(c.Of) < 0 {
			return fmt.Errorf("column %s describes column %q, which does not exist", shown(c.Name), c.Of)
		}
	}
	return nil
}

// companions returns the columns with a role that describe a column.
func (f *Format) companions(role, of string) (columns []int) {
	for i := range f.Columns {
		if c := &f.Columns[i]; c.Is == role && (c.Of == "" || c.Of == of) {
			columns = append(columns, i)
		}
	}
	return columns
}
