package aggregate

import (
	"fmt"
	"math"
	"slices"
	"strconv"
)

type fillMode int

const (
	fillNone fillMode = iota
	fillNull
	fillConstant
	fillPrevious
	fillLinear
)

// Fill selects the values of buckets without readings. The zero value omits them.
type Fill struct {
	Mode     fillMode
	Constant float64
}

// ParseFill reads none, null, previous, linear or a number. The empty string is none.
func ParseFill(s string) (Fill, error) {
	switch s {
	case "", "none":
		return Fill{}, nil
	case "null":
		return Fill{Mode: fillNull}, nil
	case "previous":
		return Fill{Mode: fillPrevious}, nil
	case "linear":
		return Fill{Mode: fillLinear}, nil
	}
	n, err := strconv.ParseFloat(s, 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return Fill{}, fmt.Errorf("invalid fill %q: use none, null, previous, linear or a number", s)
	}
	return Fill{fillConstant, n}, nil
}

// UsesNeighbors reports whether the values come from other buckets.
func (f Fill) UsesNeighbors() bool { return f.Mode == fillPrevious || f.Mode == fillLinear }

// addFilled consumes the cells up to the end of the range, and adds the missing ones.
func (m *rowMaker) addFilled() error {
	from, end := m.filledRange()
	if from >= end {
		return nil
	}
	buckets := uint64(end-from) / uint64(m.length())
	if buckets > BucketsMax || m.Rank > 0 && buckets*uint64(len(m.columns)) > BucketsMax {
		return errBuckets()
	}
	if from, _ = m.around(from); m.firstStart() < from {
		m.outcome.omitPeriod("gaps before " + formatTime(from) + " are too long to be filled: set from")
		if err := m.addCells(from); err != nil {
			return err
		}
	}
	gaps := make([]gap, len(m.columns))
	for i := range gaps {
		gaps[i] = gap{previous: m.neighbor(m.columns[i].before)}
	}
	for start := from; start < end; _, start = m.around(start) {
		for i := range gaps {
			if err := m.addFilledRow(&m.columns[i], &gaps[i], start); err != nil {
				return err
			}
		}
	}
	return nil
}

// filledRange closes the open ends of the range. A reading from a wrong clock does not stretch it over decades.
func (m *rowMaker) filledRange() (from, end int64) {
	last := m.From
	for _, c := range m.columns {
		for i := 0; i < len(c.cells) && !m.inFuture(c.cells[i].start); i++ {
			last = max(last, c.cells[i].start+1)
		}
	}
	if end = m.end(last); m.From != math.MinInt64 || m.whole() {
		return m.From, end
	}
	from = last - 1
	for _, c := range m.columns {
		if i := slices.IndexFunc(c.cells, func(x cell) bool { return (last-x.start)/m.length() < BucketsMax }); i >= 0 {
			from = min(from, c.cells[i].start)
		}
	}
	return from, end
}

// gap has the rows with readings around the current bucket of a column. They are nil if there is none.
type gap struct {
	previous, next *Row
	latest         []cell // replaces previous when the next gap begins
	open           bool   // both rows are up to date
}

// neighbor evaluates the first cell that has readings. The Time of the row is that of its last reading.
func (m *rowMaker) neighbor(lists ...[]cell) *Row {
	for _, cells := range lists {
		for n := range cells {
			if c := &cells[n]; c.count > 0 && !m.inFuture(c.start) {
				row := &Row{Position: Position{Start: c.start}, Time: c.lastTime}
				for i := range m.Funcs {
					row.Values = append(row.Values, c.result(&m.Funcs[i], i))
				}
				return row
			}
		}
	}
	return nil
}

func (m *rowMaker) addFilledRow(c *column, g *gap, start int64) error {
	current := &cell{start: start}
	if len(c.cells) > 0 && c.cells[0].start == start {
		if current = &c.cells[0]; current.count > 0 {
			*g = gap{latest: c.cells[:1]}
		}
		c.cells = c.cells[1:]
	}
	if !m.setRow(c.sensor, current) {
		return nil
	}
	if current.count == 0 && !g.open && m.Fill.UsesNeighbors() {
		g.open, g.next = true, m.neighbor(c.cells, c.after)
		if g.latest != nil {
			g.previous = m.neighbor(g.latest)
		}
	}
	for i, v := range m.row.Values {
		if math.IsNaN(v) {
			m.row.Values[i] = m.fillValue(g, i)
		}
	}
	return m.emit(&m.row)
}

// fillValue never copies an amount from a neighbor, because that would change the total.
func (m *rowMaker) fillValue(g *gap, index int) float64 {
	switch f := &m.Funcs[index]; {
	case m.Fill.Mode == fillConstant:
		return m.Fill.Constant
	case f.holds() || g.previous == nil || m.Fill.Mode == fillLinear && g.next == nil:
		return math.NaN()
	case m.MaxHold > 0 && m.row.Start-g.previous.Time >= m.MaxHold:
		return math.NaN()
	case functions[f.kind].emptyIsZero:
		return 0
	case m.Fill.Mode == fillPrevious:
		return g.previous.Values[index]
	}
	part := float64(m.row.Start-g.previous.Start) / float64(max(1, g.next.Start-g.previous.Start))
	return g.previous.Values[index] + (g.next.Values[index]-g.previous.Values[index])*part
}
