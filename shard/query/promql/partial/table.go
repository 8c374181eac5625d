package partial

import (
	"iter"
	"slices"
	"unsafe"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// table has a cell for each group of an aggregation and each step.
type table[Cell any] struct {
	grid    Grid
	names   []string // sorted
	without bool
	groups  map[string]*group[Cell]
	key     []byte
	bytes   int
}

// group has cells only from its first to its last sample, because a long period is often mostly empty.
type group[Cell any] struct {
	labels labels.Labels
	first  int
	cells  []Cell
}

func newTable[Cell any](n *parser.AggregateExpr, grid Grid) table[Cell] {
	t := table[Cell]{grid: grid, names: slices.Clone(n.Grouping), without: n.Without, groups: map[string]*group[Cell]{}}
	if n.Op == parser.COUNT_VALUES { // the series are already groups
		t.names, t.without = nil, true
	} else if n.Without {
		t.names = append(t.names, model.MetricNameLabel, model.MetricTypeLabel, model.MetricUnitLabel)
	}
	slices.Sort(t.names)
	return t
}

// Size implements Result.
func (t *table[Cell]) Size() (bytes, samples int) { return t.bytes, len(t.groups) }

func (t *table[Cell]) groupOf(set labels.Labels) *group[Cell] {
	if t.without {
		t.key = set.BytesWithoutLabels(t.key, t.names...)
	} else {
		t.key = set.BytesWithLabels(t.key, t.names...)
	}
	if g := t.groups[string(t.key)]; g != nil {
		return g
	}
	builder := labels.NewBuilder(set)
	if t.without {
		builder.Del(t.names...)
	} else {
		builder.Keep(t.names...)
	}
	g := &group[Cell]{labels: builder.Labels()}
	t.groups[string(t.key)] = g
	t.bytes += seriesBytes + 2*len(t.key)
	return g
}

// span returns count cells of the group of a series.
func (t *table[Cell]) span(set labels.Labels, first, count int) []Cell {
	g := t.groupOf(set)
	before := cap(g.cells)
	if before == 0 {
		g.first = first
	} else if first < g.first {
		g.cells = slices.Concat(make([]Cell, g.first-first), g.cells)
		g.first = first
	}
	if missing := first + count - g.first - len(g.cells); missing > 0 {
		g.cells = append(g.cells, make([]Cell, missing)...)
	}
	t.bytes += (cap(g.cells) - before) * int(unsafe.Sizeof(g.cells[0]))
	return g.cells[first-g.first:][:count]
}

// cellsOf pairs each value of a series with its cell.
func (t *table[Cell]) cellsOf(s promql.Series) iter.Seq2[*Cell, float64] {
	return func(yield func(*Cell, float64) bool) {
		first := t.grid.index(s.Floats[0].T)
		cells := t.span(s.Metric, first, t.grid.index(s.Floats[len(s.Floats)-1].T)-first+1)
		for i, p := range s.Floats {
			if len(cells) != len(s.Floats) {
				i = t.grid.index(p.T) - first
			}
			if !yield(&cells[i], p.F) {
				return
			}
		}
	}
}

// encode writes records of consecutive cells.
func (t *table[Cell]) encode(out *Frames, cellsPerRecord int, appendCell func([]byte, *Cell) []byte) {
	for _, g := range t.groups {
		first := g.first
		for cells := range slices.Chunk(g.cells, cellsPerRecord) {
			b := appendLabels(out.buffer, g.labels)
			b = wire.AppendUint(wire.AppendUint(b, uint64(first)), uint64(len(cells)))
			for i := range cells {
				b = appendCell(b, &cells[i])
			}
			out.endRecord(b)
			first += len(cells)
		}
	}
}

// readSpan decodes the beginning of a record, and returns the cells that it describes.
func (t *table[Cell]) readSpan(in *wire.Reader) []Cell {
	set, first, count := readLabels(in), in.Uint(), in.Count(1)
	if steps := t.grid.Steps(); in.Err() != nil || count > steps || first > uint64(steps-count) {
		in.Fail()
		return nil
	}
	return t.span(set, int(first), count)
}

// matrix returns a series for each group.
func (t *table[Cell]) matrix(value func(*Cell) (v float64, ok bool)) (out promql.Matrix) {
	for _, g := range t.groups {
		s := promql.Series{Metric: g.labels}
		for i := range g.cells {
			if v, ok := value(&g.cells[i]); ok {
				s.Floats = append(s.Floats, promql.FPoint{T: t.grid.time(g.first + i), F: v})
			}
		}
		if len(s.Floats) > 0 {
			out = append(out, s)
		}
	}
	return out
}
