package datafile

import (
	"fmt"
	"slices"
	"strings"
)

// Standard input is judged by its beginning. What comes later and was not foreseen is not lost in silence: a new
// key of JSON objects becomes a sensor, and a number in a column that had only text is reported.

// later is what a reader looks for behind the beginning.
type later struct {
	keys  *keys // of JSON objects; nil if new ones are not taken up
	known int   // columns that the beginning had
	watch []int // columns that are not read
}

// later finds what has to be looked for in an input that is read once.
func (f *File) later(r *reader, rs records) {
	if len(f.texts) > 0 {
		r.later.watch = slices.Clone(f.texts)
	}
	r.later.known = len(f.Format.Columns)
	if len(r.sensor) > 0 || len(f.opt.Sensors) > 0 || f.opt.Complete || f.opt.Fixed {
		return
	}
	switch rs := rs.(type) {
	case *jsonLines:
		r.later.keys = rs.keys
	case *document:
		r.later.keys = rs.keys
	default:
		return
	}
	r.later.keys.grow = true
	own := *r.f // the columns of the file stay as they were found
	own.Columns = slices.Clone(own.Columns)
	r.f = &own
}

// lookOut looks for numbers in columns that are not read.
func (r *reader) lookOut(row *Row, cells [][]byte) {
	l := &r.later
	if l.keys != nil {
		for i := len(r.f.Columns); i < len(l.keys.names); i++ {
			name := l.keys.names[i]
			r.f.Columns = append(r.f.Columns, Column{Name: name, Is: IsSkip})
			if !identifies(name) && !nameIs(name, timeNames) && !strings.HasPrefix(name, "metadata.") {
				l.watch = append(l.watch, i)
			}
		}
	}
	for k := 0; k < len(l.watch); k++ {
		i := l.watch[k]
		if i >= len(cells) || isEmpty(cells[i]) {
			continue
		}
		_, unit, kind, err := r.marks.number(cells[i])
		_, truth := boolean(cells[i], r.f.Words)
		if err != nil || kind != kindNumber && !truth {
			continue
		}
		c := &r.f.Columns[i]
		if i < l.known {
			row.Bad = append(row.Bad, fmt.Sprintf("column %s: %q is not stored, because the column held only text at the start of the input: import from a file instead", shown(c.Name), clip(cells[i])))
			continue
		}
		s, err := newSensor(c.Name)
		if err != nil {
			row.Bad = append(row.Bad, fmt.Sprintf("column %d: %v", i+1, err))
			continue
		}
		c.Is, c.Unit = c.Name, unit
		s.column, s.unit = i, unit
		r.values = append(r.values, *s)
		l.watch = slices.Delete(l.watch, k, k+1)
		k--
	}
}
