package aggregate

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
)

// table pools the cells of groups, and keeps those that the page can need. Each shard keeps at least a page of the lowest
// positions, so the first page of the merged tables is complete.
type table struct {
	*Query
	memory  *account
	columns map[columnKey]*groupColumn
	cells   int
	pruneAt int
	bound   *Position // later cells are not on the page; nil if unknown
}

type columnKey struct{ group, sensor string }

// groupColumn has its cells in any order.
type groupColumn struct {
	column
	group   string
	present bool          // a device has a reading in or before the range
	byStart map[int64]int // built on demand
}

func newTable(q *Query, memory *account) *table {
	return &table{Query: q, memory: memory, columns: map[columnKey]*groupColumn{}, pruneAt: 2 * (q.Limit + 1)}
}

// wantsGroup reports whether a group can have rows on the page.
func (t *table) wantsGroup(group string) bool {
	return t.Rank > 0 || (t.After == nil || group >= t.After.Owner) && (t.bound == nil || group <= t.bound.Owner)
}

func (t *table) wants(p *Position) bool {
	if t.Rank > 0 || t.Fill.Mode != fillNone {
		return t.wantsGroup(p.Owner)
	}
	return (t.After == nil || p.compare(t.After) > 0) && (t.bound == nil || p.compare(t.bound) <= 0)
}

// add pools a column whose cells ascend.
func (t *table) add(group string, in *column, present bool) error {
	cells := in.cells
	for len(cells) > 0 && !t.wants(&Position{group, cells[0].start, in.sensor}) {
		cells = cells[1:]
	}
	for len(cells) > 0 && !t.wants(&Position{group, cells[len(cells)-1].start, in.sensor}) {
		cells = cells[:len(cells)-1]
	}
	if len(cells)+len(in.before)+len(in.after) == 0 && !present || !t.wantsGroup(group) {
		return nil
	}
	bytes := 0
	c := t.columns[columnKey{group, in.sensor}]
	if c == nil {
		c = &groupColumn{column: column{sensor: in.sensor}, group: group}
		t.columns[columnKey{group, in.sensor}] = c
		bytes = columnBytes
	}
	c.present = c.present || present || len(cells) > 0
	bytes += poolNearest(&c.before, in.before, 1) + poolNearest(&c.after, in.after, -1)
	known := len(c.cells)
	bytes += c.pool(cells)
	if t.cells += len(c.cells) - known; t.cells > t.pruneAt {
		t.prune()
	}
	return t.memory.add(bytes)
}

// pool returns the growth in bytes. Devices mostly have the same buckets, so it first tries the cell after the last one.
func (c *groupColumn) pool(cells []cell) (bytes int) {
	next, known := 0, len(c.cells)
	for i := range cells {
		in := &cells[i]
		if next >= len(c.cells) || c.cells[next].start != in.start {
			next = c.index(in.start)
		}
		out := &c.cells[next]
		bytes -= out.lists.bytes()
		out.pool(in)
		bytes += out.lists.bytes()
		next++
	}
	return bytes + (len(c.cells)-known)*cellBytes
}

// index finds or adds a cell.
func (c *groupColumn) index(start int64) int {
	if c.byStart == nil && len(c.cells) > 0 {
		c.byStart = make(map[int64]int, len(c.cells))
		for i := range c.cells {
			c.byStart[c.cells[i].start] = i
		}
	}
	i, found := c.byStart[start]
	if !found {
		i = len(c.cells)
		c.cells = append(c.cells, cell{start: start, earliest: math.MaxInt64})
		if c.byStart != nil {
			c.byStart[start] = i
		}
	}
	return i
}

// poolNearest keeps the latest bucket if direction is 1, and the earliest if it is -1. It returns the growth in bytes.
func poolNearest(kept *[]cell, cells []cell, direction int) (bytes int) {
	for i := range cells {
		in := &cells[i]
		if len(*kept) == 0 || cmp.Compare(in.start, (*kept)[0].start) == direction {
			*kept = []cell{{start: in.start}}
		}
		if nearest := &(*kept)[0]; nearest.start == in.start {
			nearest.pool(in)
			bytes += in.lists.bytes()
		}
	}
	return bytes
}

// prune drops the cells beyond the page.
func (t *table) prune() {
	defer func() { t.pruneAt = 2 * max(t.cells, t.Limit+1) }()
	if t.Rank > 0 || t.cells <= t.Limit+1 {
		return
	}
	positions := make([]Position, 0, t.cells)
	for _, c := range t.columns {
		for i := range c.cells {
			if p := (Position{c.group, c.cells[i].start, c.sensor}); t.After == nil || p.compare(t.After) > 0 {
				positions = append(positions, p)
			}
		}
	}
	if len(positions) <= t.Limit {
		return
	}
	slices.SortFunc(positions, func(a, b Position) int { return a.compare(&b) })
	t.bound = new(positions[t.Limit])
	for key, c := range t.columns {
		c.byStart = nil
		c.cells = slices.Clone(slices.DeleteFunc(c.cells, func(x cell) bool {
			drop := !t.wants(&Position{c.group, x.start, c.sensor})
			if drop {
				t.cells--
				t.memory.free(cellBytes + x.lists.bytes())
			}
			return drop
		}))
		if !t.wantsGroup(c.group) || len(c.cells) == 0 && t.Fill.Mode == fillNone {
			delete(t.columns, key)
			t.memory.free(columnBytes)
		}
	}
}

// drain empties the table. It returns the columns in order of group, with ascending cells.
func (t *table) drain() []*groupColumn {
	t.prune()
	list := slices.SortedFunc(maps.Values(t.columns), func(a, b *groupColumn) int { return strings.Compare(a.group, b.group) })
	for _, c := range list {
		c.byStart = nil
		slices.SortFunc(c.cells, func(a, b cell) int { return cmp.Compare(a.start, b.start) })
	}
	clear(t.columns)
	return list
}
