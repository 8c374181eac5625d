package datafile

import (
	"fmt"
	"slices"
)

// In the long form, each row names its sensor. In the wide form, each sensor has a column.

// valueColumn returns the column that would hold the values of the long form, or -1.
func (d *decider) valueColumn() int {
	if i := d.role(IsValue); i >= 0 {
		return i
	}
	if len(d.typed) > 0 {
		return d.typed[0]
	}
	if i := d.free(valueNames); i >= 0 || d.f.index("topic") < 0 && d.f.index("Topic") < 0 {
		return i
	}
	return d.free([]string{"payload", "message"})
}

// measurements returns the numeric columns that have no other purpose.
func (d *decider) measurements(except int) []int {
	return slices.DeleteFunc(d.dataColumns(), func(i int) bool { return i == except || !d.numeric(i) || nameIs(d.names[i], besideNames) })
}

// dataColumns returns the columns that may hold values, including those that --map names.
func (d *decider) dataColumns() (columns []int) {
	for i, c := range d.f.Columns {
		if isSensor(c.Is) || c.Is == IsValue || !d.used(i) && d.p.columns[i].filled() > 0 && d.why(i) == "" {
			columns = append(columns, i)
		}
	}
	return columns
}

// sensorColumn returns the column that names the sensor of a row, or -1 in the wide form.
func (d *decider) sensorColumn() int {
	value := d.valueColumn()
	selected := len(d.opt.Sensors) > 0
	if selected && (value < 0 || !slices.Equal(d.opt.Sensors, d.names[value:value+1])) {
		return -1
	}
	for rank, n := range slices.Concat(sensorNames, tagNames) {
		i := d.free([]string{n})
		if i < 0 || i == value {
			continue
		}
		c, tag := &d.p.columns[i], slices.Contains(tagNames, n)
		numbered := c.whole && (d.tells(i) || c.varies() && value >= 0 && (numbersSeries(d.names[i]) || (n == "channel" || n == "sensor") && !c.many && int64(len(c.values)) < c.filled() && len(d.measurements(i)) == 1))
		if c.texts == 0 && !numbered || c.texts > 0 && (c.both+c.dated+c.clocked)*2 > c.texts || selected && !c.varies() {
			continue
		}
		if value >= 0 && 2*c.filled() < d.p.columns[value].filled() { // it would leave most values without a name
			continue
		}
		others := slices.DeleteFunc(d.measurements(i), func(k int) bool { return k == value })
		if value < 0 {
			if d.aggregates(i) || d.nameless(i) || tag && c.varies() && len(others) == 1 {
				return i
			}
			continue
		}
		// A column named type beside V and I, or beside a state, need not name a sensor.
		alone := len(others) == 0 || !nameIs(d.names[value], []string{"v", "state", "result", "message"})
		if rank < slices.Index(sensorNames, "name") || alone && (c.varies() || tag) {
			return i
		}
	}
	return -1
}

// long assigns the remaining columns of the long form.
func (d *decider) long() error {
	value := d.valueColumn()
	if only := d.measurements(-1); value < 0 && len(only) == 1 && len(d.opt.Map) == 0 {
		value = only[0]
	}
	if value >= 0 {
		d.f.Columns[value].Is = IsValue
	}
	for i, name := range d.names {
		switch {
		case d.used(i):
		case value < 0 && d.numeric(i):
			d.f.Columns[i].Is = IsValue
		case value >= 0 && (nameIs(name, alternativeNames) || slices.Contains(d.typed, i)):
			d.f.Columns[i].Is, d.f.Columns[i].Of = IsAlternative, d.names[value]
			d.f.Columns[value].States = true
		case d.why(i) != "":
			d.skip(i, d.why(i))
		default:
			if d.skip(i, "not the value column"); !nameIs(name, besideNames) {
				d.left = append(d.left, name)
			}
		}
	}
	if d.role(IsValue) < 0 {
		return fmt.Errorf("column %s holds sensor names, but no value column was found: specify it with --map COLUMN=@value; the columns are %s", d.names[d.role(IsSensor)], listed(d.names))
	}
	for i := range d.f.Columns {
		if d.f.Columns[i].Is == IsValue {
			d.longValue(i, i == value)
		}
	}
	return nil
}

func (d *decider) longValue(i int, only bool) {
	c, column := &d.p.columns[i], &d.f.Columns[i]
	d.f.Words = d.f.Words || c.switches > 0
	column.States = column.States || only && (c.texts > 0 || d.file.partial())
	if c.prefixesDiffer() {
		column.Unit = plainUnits
		d.note("column %s has numbers in %s: they are converted to unprefixed units", shown(column.Name), listed(c.units))
	}
}

// aggregates reports that all numbers of a row are figures like avg and max.
func (d *decider) aggregates(except int) bool {
	n := 0
	for i := range d.names {
		if i == except || d.used(i) || !d.numeric(i) {
			continue
		}
		if !nameIs(d.names[i], aggregateNames) {
			return false
		}
		n++
	}
	return n > 0
}

// nameless reports that the numbers of a row have no name but that of another column.
func (d *decider) nameless(except int) bool {
	n := 0
	for i, name := range d.names {
		if i == except || d.used(i) || !d.numeric(i) {
			continue
		}
		if len(name) < 2 || name[0] != 'c' || !isDigits([]byte(name[1:])) {
			return false
		}
		n++
	}
	return n == 1 && d.f.Kind != KindCSV
}
