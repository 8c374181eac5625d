package datafile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
)

// record is one row of a table, or one object of a document, before anybody says what it means. Its
// bytes are valid until the next one.
type record struct {
	cells        [][]byte
	line, last   int64 // lines of the file that it takes; its number among the records of a workbook or a document
	more         bool  // the line goes on with the next record
	again        bool  // only the time of day and its value are new, see clocks
	offset, next int64 // of its first byte, and of the byte behind it
	blank        bool  // nothing is in it: an empty line, a title, the names of the columns
	err          error // why its cells cannot be told
	raw          []byte
	point        []byte // the line protocol that raw was made of
	envelope     bool   // it holds the values around records that were already read
	valueless    bool   // it is an envelope with nothing but an empty list
}

// records are the rows of an input in their order.
type records interface {
	// next overwrites r; io.EOF says that there is none any more.
	next(r *record) error
	// ready reports whether next will answer without waiting for the input.
	ready() bool
}

// errLong is a line beyond what a node takes.
var errLong = fmt.Errorf("line is longer than %d bytes", lineBytesMax)

// table reads text with a field for each column.
type table struct {
	l         *lines
	delimiter byte
	bordered  bool     // fields stand between | at both ends, as terminals draw tables
	data      int64    // first line with data
	names     []string // of the columns: files that were put together repeat them
	width     int      // of a record, 0 for any
	influx    *influx

	runtimeRows int64 // lines in which WinCC logs its own state
}

// next implements records.
func (t *table) next(r *record) error {
	*r = record{cells: r.cells[:0], line: t.l.number + 1, offset: t.l.offset}
	text, err := t.record(r)
	r.last, r.next = t.l.number, t.l.offset
	if err != nil {
		return err
	}
	if r.err != nil && r.line >= t.data {
		return nil
	}
	if r.err = nil; r.line < t.data || len(bytes.TrimSpace(text)) == 0 || t.ornament(text) || t.heading(r.cells) {
		r.blank = true
		r.cells = r.cells[:0]
	}
	if name := cellAt(r.cells, 0); bytes.HasPrefix(name, []byte("$RT_")) && name[len(name)-1] == '$' {
		r.blank, r.cells = true, r.cells[:0]
		t.runtimeRows++
	}
	if t.influx != nil {
		t.influx.arrange(r, text)
	}
	return nil
}

// heading reports that a row has the names of the columns again.
func (t *table) heading(cells [][]byte) bool {
	if len(t.names) == 0 || len(cells) != len(t.names) {
		return false
	}
	for i, n := range t.names {
		if string(cells[i]) != n {
			return false
		}
	}
	return true
}

// record takes a line, or several where a quoted field goes on.
func (t *table) record(r *record) (text []byte, err error) {
	end, next, ok := t.l.at(0)
	if !ok || end > quotedBytesMax {
		text, long, err := t.l.next()
		if err != nil {
			return nil, err
		}
		if long {
			r.err = errLong
			return text, nil
		}
		text = t.first(text)
		r.cells, r.err = split(r.cells, t.inner(text), t.delimiter)
		return text, nil
	}
	count := int64(1)
	text = t.l.buf[t.l.start : t.l.start+end]
	if t.l.number+1 >= t.data && bytes.IndexByte(text, '"') >= 0 {
		end, next, count = t.closing(end, next)
		text = t.l.buf[t.l.start : t.l.start+end]
	}
	text = trimEnd(text)
	text = t.first(text)
	t.l.take(next, count)
	if len(text) == 0 {
		return text, nil
	}
	r.cells, r.err = split(r.cells, t.inner(text), t.delimiter)
	return text, nil
}

// first drops the byte order mark from the first line.
func (t *table) first(text []byte) []byte {
	if t.l.offset == 0 || t.l.number == 0 {
		return bytes.TrimPrefix(text, joinedMark)
	}
	return text
}

// closing looks for the line in which the quoted field ends that the first one leaves open.
func (t *table) closing(end, next int) (int, int, int64) {
	quotes := bytes.Count(t.l.buf[t.l.start:t.l.start+end], []byte{'"'})
	if quotes%2 == 0 {
		return end, next, 1
	}
	behind := next
	for count := int64(2); count <= breaksMax; count++ {
		e, n, ok := t.l.at(behind)
		if !ok || n > quotedBytesMax {
			break
		}
		quotes += bytes.Count(t.l.buf[t.l.start+behind:t.l.start+e], []byte{'"'})
		to := e
		if behind = n; quotes%2 != 0 {
			continue
		}
		fields, err := split(nil, t.inner(trimEnd(t.l.buf[t.l.start:t.l.start+to])), t.delimiter)
		if errors.Is(err, errQuoteOpen) {
			continue
		}
		if err != nil || t.width > 0 && len(fields) != t.width {
			break
		}
		return to, behind, count
	}
	return end, next, 1
}

// inner drops the borders.
func (t *table) inner(text []byte) []byte {
	if t.bordered {
		text = bytes.TrimSuffix(bytes.TrimPrefix(bytes.TrimSpace(text), []byte{'|'}), []byte{'|'})
	}
	return text
}

// ornament reports lines that terminals draw: ----+----, and the count below a table.
func (t *table) ornament(text []byte) bool {
	switch text[0] {
	case '-', '+', '|', ':', ' ':
		return len(bytes.Trim(text, "-+|: ")) == 0 && bytes.Contains(text, []byte("--"))
	case '0', '1', '2', '3', '4', '5', '6', '7', '8', '9': // 2 rows in set (0.00 sec)
		rest := bytes.TrimPrefix(text[digits(text):], []byte(" row"))
		return t.bordered && len(rest) < len(text)-digits(text) && bytes.Contains(rest, []byte("in set"))
	case '(':
		inner := bytes.TrimSuffix(bytes.TrimSuffix(bytes.TrimPrefix(text, []byte{'('}), []byte(" rows)")), []byte(" row)"))
		return isDigits(inner) && len(inner) < len(text)-4
	}
	return false
}

func (t *table) ready() bool { return t.l.ready() }

// influx follows the annotations of InfluxDB: every table of a file begins with its own, and with its
// own names.
type influx struct {
	columns []string // of all tables
	at      []int    // where a cell of the present table goes
	named   bool     // the next line has names
	grow    bool     // columns may get more: the form is being found out
	spare   [][]byte
}

// influxHead is how an annotation begins.
func influxHead(text []byte) bool {
	return bytes.HasPrefix(text, []byte("#group")) || bytes.HasPrefix(text, []byte("#datatype")) || bytes.HasPrefix(text, []byte("#default"))
}

// arrange puts the cells of a record where the columns of all tables are.
func (f *influx) arrange(r *record, text []byte) {
	switch {
	case influxHead(text):
		r.blank, f.named = true, true
	case r.blank:
	case f.named:
		f.named, r.blank = false, true
		f.at = f.at[:0]
		for _, c := range r.cells {
			f.at = append(f.at, f.place(string(c)))
		}
	default:
		f.spare = append(f.spare[:0], r.cells...)
		r.cells = r.cells[:0]
		for range f.columns {
			r.cells = append(r.cells, nil)
		}
		for i, c := range f.spare {
			if i < len(f.at) && f.at[i] >= 0 {
				r.cells[f.at[i]] = c
			}
		}
	}
	if r.blank {
		r.cells = r.cells[:0]
	}
}

// place is the column of a name, -1 for one that the form does not know.
func (f *influx) place(name string) int {
	for i, c := range f.columns {
		if c == name {
			return i
		}
	}
	if !f.grow {
		return -1
	}
	f.columns = append(f.columns, name)
	return len(f.columns) - 1
}

// sampled is what is left of a record in a sample.
type sampled struct {
	line  int64
	cells []string
}

// sample takes the first rows that are not empty.
func sample(rs records, n int) []sampled {
	var out []sampled
	var r record
	for len(out) < n {
		if err := rs.next(&r); err != nil {
			if errors.Is(err, io.EOF) {
				break
			}
			return out // whoever reads on finds it too
		}
		if r.blank || r.err != nil || len(r.cells) == 0 {
			continue
		}
		s := sampled{line: r.line}
		for _, c := range r.cells {
			s.cells = append(s.cells, string(c))
		}
		out = append(out, s)
	}
	return out
}
