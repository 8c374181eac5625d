package datafile

import (
	"bytes"
	"io"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/moment"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// keptRows of the beginning are kept whole, for what needs to see a column at once.
	keptRows = 49
	// spreadRows of the whole file are kept, at equal distances.
	spreadRows = 256
	// wordsMax is how many different texts of a column are told apart.
	wordsMax = 24
	// datesRows are looked at to tell which columns hold times.
	datesRows = 1000
)

// profile is what a pass over the rows says of each column.
type profile struct {
	columns []column
	rows    [][]string // the first ones
	spread  [][]string // some of all others, spreadRows at most
	stride  int64      // every such row is one of them
	both    [][]string // see sample
	n       int64      // rows
	width   int        // fields of a row, 0 for any
	missing missing

	lastLine int64
}

// column is what its cells have in common.
type column struct {
	empty, numbers, bools, texts int64
	words                        map[string]int64 // texts, up to wordsMax
	switches                     int64            // on, off and their like among texts
	units                        []string         // behind numbers, in order of appearance
	united                       int64            // cells with one

	decimal, thousands, either [2]int64 // numbers that settle what , and . are
	plainInts                  int64    // numbers without any separator

	whole  bool // all numbers are integers
	rising bool // each one more than the one before, by one
	once   bool // ascending or descending: no number twice
	down   bool
	last   int64
	seen   int64
	least  int64
	most   int64

	dated, clocked, both int64             // cells among the first datesRows with a date alone, a time of day alone, both
	faults               int64             // cells with one of errorWords
	markers              map[float64]int64 // see usualMarker

	values    map[string]bool // the distinct cells, unless there are too many for states
	many      bool
	long      bool // some cell is too long for a state
	prev      []byte
	otherTime bool // its numbers are times, but not those of the rows
	perDevice bool // constant within each device
}

// survey reads all records.
func (p *profile) survey(rs records) error {
	var r record
	for p.stride = 1; ; {
		if err := rs.next(&r); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if p.lastLine = r.last; !p.accept(&r) {
			continue
		}
		p.widen(len(r.cells))
		if p.n++; len(p.rows) < keptRows {
			p.rows = append(p.rows, textsOf(r.cells))
		}
		if p.n%p.stride == 0 {
			p.scatter(r.cells)
		}
		for i, cell := range r.cells {
			if p.missing.words[string(cell)] && !plain(cell) {
				cell = nil
			}
			p.columns[i].add(cell)
		}
	}
}

// accept reports whether a record is a row of data, and removes empty fields beyond its width.
func (p *profile) accept(r *record) bool {
	if r.blank || r.valueless || r.err != nil || len(r.cells) < p.width {
		return false
	}
	if p.width > 0 {
		if len(bytes.Join(r.cells[p.width:], nil)) > 0 {
			return false
		}
		r.cells = r.cells[:p.width]
	}
	return true
}

// The values of Format.DateOrder.
const (
	orderMDY = moment.MDY
	orderDMY = moment.DMY
	orderYMD = moment.YMD
)

var orders = [3]string{orderMDY, orderDMY, orderYMD}

// scatter keeps a row, and every second one of the earlier when they are too many.
func (p *profile) scatter(cells [][]byte) {
	if len(p.spread) == spreadRows {
		for i := range spreadRows / 2 {
			p.spread[i] = p.spread[2*i+1]
		}
		p.spread, p.stride = p.spread[:spreadRows/2], 2*p.stride
		if p.n%p.stride != 0 {
			return
		}
	}
	p.spread = append(p.spread, textsOf(cells))
}

func textsOf(cells [][]byte) []string {
	row := make([]string, len(cells))
	for i, c := range cells {
		row[i] = string(c)
	}
	return row
}

func (p *profile) widen(n int) {
	for len(p.columns) < n {
		p.columns = append(p.columns, column{whole: true, rising: true, once: true, values: map[string]bool{}, markers: map[float64]int64{}})
	}
}

// distinct records a cell among the values of its column.
func (c *column) distinct(cell []byte) {
	c.long = c.long || len(cell) > telemetry.StateBytesMax
	if cell = cell[:min(len(cell), telemetry.StateBytesMax)]; c.many || bytes.Equal(cell, c.prev) {
		return
	}
	if c.prev = append(c.prev[:0], cell...); !c.values[string(cell)] {
		c.values[string(cell)] = true
	}
	if len(c.values) > telemetry.StatesMax {
		c.values, c.many = nil, true
	}
}

func (c *column) varies() bool { return c.many || len(c.values) > 1 }

// some reports whether a column has few distinct values, of which one passes a test.
func (c *column) some(test func(string) bool) bool {
	for v := range c.values {
		if test(v) {
			return true
		}
	}
	return false
}

// all reports whether a column has few distinct values, which all pass a test.
func (c *column) all(test func(string) bool) bool {
	return len(c.values) > 0 && !c.some(func(v string) bool { return !test(v) })
}

// add takes one cell.
func (c *column) add(cell []byte) {
	if isEmpty(cell) {
		c.empty++
		return
	}
	if c.filled() < datesRows {
		c.date(cell)
	}
	c.distinct(cell)
	if x, ok := usualMarker(cell); ok && len(c.markers) < wordsMax {
		c.markers[x]++
	}
	if n := digits(cell); n == len(cell) && n < 19 {
		c.numbers++
		c.plainInts++
		c.number(int64(atoi(cell)))
		return
	} else if n > 0 && n < len(cell)-1 && cell[n] == '.' && n+1+digits(cell[n+1:]) == len(cell) && len(cell)-n != 4 {
		c.numbers++
		c.decimal[1]++
		c.whole = false
		return
	}
	c.other(cell)
}

// number follows a column of integers.
func (c *column) number(x int64) {
	if c.seen > 0 {
		c.rising = c.rising && x == c.last+1
		if c.seen == 1 {
			c.down = x < c.last
		}
		c.once = c.once && x != c.last && (x < c.last) == c.down
	}
	if c.seen == 0 {
		c.least = x
	}
	c.least, c.most = min(c.least, x), max(c.most, x)
	c.last = x
	c.seen++
}

// other is add for cells that are not digits with at most one point.
func (c *column) other(cell []byte) {
	if n, ok := c.words[string(cell)]; ok && c.switches == 0 { // most texts are of a few words
		c.words[string(cell)] = n + 1
		c.texts++
		return
	}
	if _, ok := boolean(cell, false); ok {
		c.bools++
		return
	}
	if n, ok := parseNumeral(cell); ok {
		if s := n.read(); !s.bad {
			if n.unit != "" {
				c.addUnit(n.unit)
				c.united++
			}
			c.numbers++
			c.marks(s)
			if len(s.integer(&n)) == 0 {
				c.whole = false
			} else {
				c.number(int64(atoi(n.body)))
			}
			return
		}
	}
	if len(cell) < 10 && errorWords[strings.ToLower(string(cell))] {
		c.faults++
		return // it says nothing of the column, and is reported in its row
	}
	if _, ok := boolean(cell, true); ok {
		c.switches++
	}
	c.whole = false
	if c.words == nil {
		c.words = map[string]int64{}
	}
	if _, ok := c.words[string(cell)]; ok || len(c.words) < wordsMax {
		c.words[string(cell)]++
	}
	c.texts++
}

// integer is the body of an integer without separators, nil for others.
func (s *separators) integer(n *numeral) []byte {
	if n.negative || len(n.exponent) > 0 || !isDigits(n.body) || len(n.body) > 18 {
		return nil
	}
	return n.body
}

func (c *column) marks(s separators) {
	at := func(mark byte) int {
		if mark == '.' {
			return 1
		}
		return 0
	}
	if s.decimal != 0 {
		c.decimal[at(s.decimal)]++
	}
	if s.thousands != 0 {
		c.thousands[at(s.thousands)]++
	}
	if s.either != 0 {
		c.either[at(s.either)]++
	}
	if s == (separators{}) {
		c.plainInts++
	}
}

// date tells whether the cells of a column are times.
func (c *column) date(cell []byte) {
	if len(cell) < 3 || cell[0] == '-' {
		return
	}
	m, ok := moment.ParseAnyOrder(cell)
	if !ok {
		return
	}
	switch {
	case m.Dated && m.Timed:
		c.both++
	case m.Dated:
		c.dated++
	default:
		c.clocked++
	}
}

// filled is how many cells say something.
func (c *column) filled() int64 { return c.numbers + c.bools + c.texts }
