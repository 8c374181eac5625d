package aggregate

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// rowMaker turns the columns of a device or group into rows, in order of start and sensor.
type rowMaker struct {
	*Query
	outcome *outcome
	// emit receives the rows that follow the cursor. A row is valid until it returns.
	emit func(*Row) error

	row     Row
	columns []column
}

// sweptColumnsMax columns are visited for every bucket. A device that invents names has more, each with few cells.
const sweptColumnsMax = 64

func newRowMaker(q *Query, out *outcome, emit func(*Row) error) *rowMaker {
	return &rowMaker{Query: q, outcome: out, emit: emit, row: Row{Values: make([]float64, len(q.Funcs))}}
}

func (m *rowMaker) addDevice(d *device) error {
	m.columns = m.columns[:0]
	for _, s := range d.series {
		if len(s.cells) > 0 || s.earlier {
			m.columns = append(m.columns, s.column)
		}
	}
	return m.addOwner(d.id)
}

func (m *rowMaker) addGroups(list []*groupColumn) error {
	for len(list) > 0 {
		group := list[0].group
		for m.columns = m.columns[:0]; len(list) > 0 && list[0].group == group; list = list[1:] {
			if list[0].present {
				m.columns = append(m.columns, list[0].column)
			}
		}
		if err := m.addOwner(group); err != nil {
			return err
		}
	}
	return nil
}

func (m *rowMaker) addOwner(owner string) error {
	m.row.Owner = owner
	slices.SortFunc(m.columns, func(a, b column) int { return strings.Compare(a.sensor, b.sensor) })
	if m.Fill.Mode != fillNone && len(m.columns) > 0 {
		if err := m.addFilled(); err != nil {
			return err
		}
	}
	return m.addCells(math.MaxInt64)
}

// addCells consumes the cells that start before a time.
func (m *rowMaker) addCells(end int64) error {
	if len(m.columns) > sweptColumnsMax {
		return m.addSparseCells(end)
	}
	for start := m.firstStart(); start < end; start = m.firstStart() {
		for i := range m.columns {
			if c := &m.columns[i]; len(c.cells) > 0 && c.cells[0].start == start {
				if err := m.addCell(c); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (m *rowMaker) firstStart() int64 {
	start := int64(math.MaxInt64)
	for i := range m.columns {
		if cells := m.columns[i].cells; len(cells) > 0 {
			start = min(start, cells[0].start)
		}
	}
	return start
}

func (m *rowMaker) addSparseCells(end int64) error {
	type turn struct {
		start  int64
		column int
	}
	var turns []turn
	for i, c := range m.columns {
		for n := 0; n < len(c.cells) && c.cells[n].start < end; n++ {
			turns = append(turns, turn{c.cells[n].start, i})
		}
	}
	slices.SortFunc(turns, func(a, b turn) int { return cmp.Or(cmp.Compare(a.start, b.start), a.column-b.column) })
	for _, t := range turns {
		if err := m.addCell(&m.columns[t.column]); err != nil {
			return err
		}
	}
	return nil
}

// addCell consumes the first cell of a column.
func (m *rowMaker) addCell(c *column) error {
	first := &c.cells[0]
	c.cells = c.cells[1:]
	if !m.setRow(c.sensor, first) {
		return nil
	}
	return m.emit(&m.row)
}

// setRow reports false if the row is on an earlier page.
func (m *rowMaker) setRow(sensor string, c *cell) bool {
	row := &m.row
	row.Sensor, row.Start, row.Time = sensor, c.start, c.start
	if m.After != nil && m.Rank == 0 && row.compare(m.After) <= 0 {
		return false
	}
	if c.start == math.MinInt64 {
		row.Time = floor(c.earliest, day)
	}
	for i := range m.Funcs {
		row.Values[i] = c.result(&m.Funcs[i], i)
	}
	return true
}
