package datafile

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// cells are those of a column in the first rows.
func (d *decider) cells(column int) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, row := range d.p.rows {
			cell := ""
			if column < len(row) {
				cell = row[column]
			}
			if !yield(strings.TrimSpace(cell)) {
				return
			}
		}
	}
}

// join is the time of a row as its template has it.
func (d *decider) join(parts []part, row []string) string {
	var b strings.Builder
	for _, p := range parts {
		if p.column < 0 {
			b.WriteString(p.text)
		} else if p.column < len(row) {
			b.Write(p.write(nil, []byte(row[p.column])))
		}
	}
	return strings.TrimSpace(b.String())
}

// sample returns the first rows, followed by rows from the whole input.
func (p *profile) sample() [][]string {
	if p.both == nil {
		p.both = slices.Concat(p.rows, p.spread)
	}
	return p.both
}

// cellAt returns a cell, which is empty beyond the ends of the row.
func cellAt[T string | []byte](row []T, i int) (cell T) {
	if i >= 0 && i < len(row) {
		return row[i]
	}
	return cell
}

// mostly reports whether nine in ten of the sampled values of a column pass a test.
func (d *decider) mostly(column int, test func(string) bool) bool {
	passed, failed := 0, 0
	for _, row := range d.p.sample() {
		switch cell := cellAt(row, column); {
		case isEmpty([]byte(cell)):
		case test(cell):
			passed++
		default:
			if failed++; failed*10 > len(d.p.sample()) {
				return false
			}
		}
	}
	return passed > 0 && passed >= 9*failed
}

// firstCell returns the first sampled value of a template.
func (d *decider) firstCell(parts []part) string {
	for _, row := range d.p.sample() {
		if cell := d.join(parts, row); cell != "" {
			return cell
		}
	}
	return ""
}

// scan reads the rows of the profile again.
func (d *decider) scan(do func(*record)) error {
	rs, done, err := d.file.records(true, d.header)
	if err != nil {
		return err
	}
	defer done()
	var r record
	for n := int64(0); n < d.p.n; {
		if err := rs.next(&r); err != nil {
			return fmt.Errorf("read the input again: %w", err)
		}
		if d.p.accept(&r) {
			do(&r)
			n++
		}
	}
	return nil
}
