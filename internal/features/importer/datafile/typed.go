package datafile

import (
	"slices"
	"strings"
)

var (
	numberTypeWords = strings.Fields("double dbl float real numeric number num decimal long bigint int integer")
	boolTypeWords   = strings.Fields("bool boolean")
	typeWords       = slices.Concat(numberTypeWords, boolTypeWords, strings.Fields("string str text varchar json"))
	valueWords      = strings.Fields("measurevalue value val v")
)

// typeOfValue returns the type in a name such as dbl_v, intValue or measure_value::double, or "".
func typeOfValue(name string) string {
	plain := strings.Join(stemOf(name[strings.LastIndexByte(name, '.')+1:], []string{"32", "64"}), "")
	for _, value := range valueWords {
		rest := strings.TrimSuffix(strings.TrimPrefix(plain, value), value)
		if rest != plain && slices.Contains(typeWords, rest) {
			return rest
		}
	}
	return ""
}

// findTyped finds a value column for each type, of which a row fills at most one. A numeric one comes first.
func (d *decider) findTyped() error {
	columns := d.freeWhere(func(i int) bool { return typeOfValue(d.names[i]) != "" })
	if len(columns) < 2 || d.role(IsValue) >= 0 || len(d.opt.Sensors) > 0 || d.free([]string{"value", "val"}) >= 0 {
		return nil
	}
	overlap := false
	err := d.scan(func(r *record) {
		filled := 0
		for _, i := range columns {
			if !isEmpty(cellAt(r.cells, i)) {
				filled++
			}
		}
		overlap = overlap || filled > 1
	})
	if err != nil || overlap {
		return err
	}
	first := max(0, slices.IndexFunc(columns, func(i int) bool { return nameIs(d.names[i], valueNames) }))
	if d.p.columns[columns[first]].numbers == 0 {
		first = max(0, slices.IndexFunc(columns, func(i int) bool { return d.p.columns[i].numbers > 0 }))
	}
	columns[0], columns[first] = columns[first], columns[0]
	d.typed = columns
	return nil
}

// spellBoolean expands PostgreSQL's t and f in a column of booleans.
func spellBoolean(column string, cell []byte) []byte {
	if string(cell) != "t" && string(cell) != "f" || !slices.Contains(boolTypeWords, typeOfValue(column)) {
		return cell
	}
	if cell[0] == 't' {
		return []byte("true")
	}
	return []byte("false")
}

// TypedColumns returns the names of the value columns if there is one for each type, such as long_v and dbl_v.
func (f *Format) TypedColumns() (names []string) {
	for _, c := range f.Columns {
		if (c.Is == IsValue || c.Is == IsAlternative) && typeOfValue(c.Name) != "" {
			names = append(names, c.Name)
		}
	}
	if len(names) < 2 || !slices.ContainsFunc(f.Columns, func(c Column) bool { return c.Is == IsAlternative }) {
		return nil
	}
	return names
}

// NameByColumn makes Next append the name of the typed column to the sensors that selects accepts, as in level.dbl_v.
func (r *Rows) NameByColumn(selects func(device, sensor string) bool) { r.r.byColumn = selects }
