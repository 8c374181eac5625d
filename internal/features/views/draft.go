package views

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
)

// Draft collects the sensors and attributes of some devices. The zero value has none.
type Draft struct {
	types      map[string]string // by sensor
	attributes map[string]bool
}

// AddSensor notes a reading of some type. A sensor with several types gets the one that can show them all.
func (d *Draft) AddSensor(sensor, valueType string) {
	if d.types == nil {
		d.types = map[string]string{}
	}
	widening := []string{Boolean, Number, Text}
	if slices.Index(widening, valueType) > slices.Index(widening, d.types[sensor]) {
		d.types[sensor] = valueType
	}
}

// AddAttribute notes an attribute.
func (d *Draft) AddAttribute(key string) {
	if d.attributes == nil {
		d.attributes = map[string]bool{}
	}
	d.attributes[key] = true
}

// Columns returns the sensors and then the attributes, with distinct names that rarely need quotes. None has a fixed name.
func (d *Draft) Columns(fixed ...string) (columns []Column) {
	for _, sensor := range slices.Sorted(maps.Keys(d.types)) {
		columns = append(columns, Column{Sensor: sensor, Type: d.types[sensor]})
	}
	for _, key := range slices.Sorted(maps.Keys(d.attributes)) {
		if d.types[key] == "" { // a text state is an attribute too
			columns = append(columns, Column{Attribute: key, Type: Text})
		}
	}
	taken := map[string]bool{"time": true, "device_id": true}
	for _, name := range fixed {
		taken[name] = true
	}
	for i := range columns {
		c := &columns[i]
		name := FreeName(c.Sensor+c.Attribute, taken)
		taken[name] = true
		if name != c.Sensor+c.Attribute {
			c.Name = name
		}
	}
	return columns
}

// FreeName returns a name for the column of a sensor or attribute that is not taken, and rarely needs quotes.
func FreeName(source string, taken map[string]bool) string {
	plain := plainName(source)
	name := plain
	for n := 2; taken[name] || slices.Contains(valueKeywords, name); n++ {
		name = fmt.Sprint(plain, "_", n)
	}
	return name
}

// valueKeywords select something else than a column of that name, without an error, unless they are quoted.
var valueKeywords = strings.Fields(`user current_user session_user system_user current_role current_catalog current_schema
	current_date current_time current_timestamp localtime localtimestamp true false null`)

// plainName joins the letters and digits of a name with underscores, in lower case.
func plainName(name string) string {
	const suffixRoom = 4
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	name = strings.Join(words, "_")
	if name == "" || unicode.IsDigit(rune(name[0])) {
		name = "_" + name
	}
	return strings.ToValidUTF8(name[:min(len(name), identifierMax-suffixRoom)], "")
}
