package output

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// Table prints aligned columns. Rows beyond tableAhead widen the columns from
// there on, so that any number of rows can be printed as they come.
type Table struct {
	W      io.Writer
	right  []bool // columns of numbers
	widths []int
	Rows   [][]string
	Err    error
}

const tableAhead = 1000

// NewTable takes the column titles; one that begins with > is aligned to the
// right.
func NewTable(w io.Writer, titles ...string) *Table {
	t := &Table{W: w, right: make([]bool, len(titles)), widths: make([]int, len(titles))}
	for i, s := range titles {
		if strings.HasPrefix(s, ">") {
			t.right[i], titles[i] = true, s[1:]
		}
	}
	t.Row(titles...)
	return t
}

// Row adds a row, quoting cells that contain control characters.
func (t *Table) Row(cells ...string) {
	row := make([]string, len(cells))
	for i, c := range cells {
		row[i] = Printable(c)
	}
	t.Rows = append(t.Rows, row)
	if len(t.Rows) >= tableAhead {
		t.Flush()
	}
}

// Flush prints what waits. Errors of the writer are kept: the reader is gone.
func (t *Table) Flush() error {
	for _, r := range t.Rows {
		for i, c := range r {
			t.widths[i] = max(t.widths[i], utf8.RuneCountInString(c))
		}
	}
	var b strings.Builder
	for _, r := range t.Rows {
		line := ""
		for i, c := range r {
			pad := strings.Repeat(" ", t.widths[i]-utf8.RuneCountInString(c))
			if t.right[i] {
				c = pad + c
			} else {
				c += pad
			}
			if i > 0 {
				line += "  "
			}
			line += c
		}
		b.WriteString(strings.TrimRight(line, " "))
		b.WriteByte('\n')
	}
	t.Rows = t.Rows[:0]
	if _, err := io.WriteString(t.W, b.String()); err != nil && t.Err == nil {
		t.Err = fmt.Errorf("write output: %w", err)
	}
	return t.Err
}
