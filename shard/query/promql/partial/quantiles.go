package partial

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/promql"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// quantiles keeps all values, but not their labels and times.
type quantiles struct {
	table[[]float64]
	q float64
}

// valueBytes includes the garbage of a growing list, and a copy in a shard of the same node.
const valueBytes = 24

func (q *quantiles) Add(s promql.Series) {
	for cell, v := range q.cellsOf(s) {
		*cell = append(*cell, v)
	}
	q.bytes += len(s.Floats) * valueBytes
}

func (q *quantiles) Encode(out *Frames) {
	q.encode(out, 1, func(b []byte, cell *[]float64) []byte {
		b = wire.AppendUint(b, uint64(len(*cell)))
		for _, v := range *cell {
			b = wire.AppendFloat(b, v)
		}
		return b
	})
}

func (q *quantiles) Merge(in *wire.Reader) {
	cells := q.readSpan(in)
	for i := range cells {
		count := in.Count(8)
		cells[i] = slices.Grow(cells[i], count)
		for range count {
			cells[i] = append(cells[i], in.Float())
		}
		q.bytes += count * valueBytes
	}
}

func (q *quantiles) Matrix() promql.Matrix {
	work := background.Query()
	return q.matrix(func(cell *[]float64) (float64, bool) {
		values := *cell
		if len(values) == 0 {
			return 0, false
		}
		work.Yield()
		slices.Sort(values) // NaN is the smallest value, as in Prometheus
		rank, fraction := math.Modf(q.q * float64(len(values)-1))
		if fraction == 0 || values[int(rank)] == values[int(rank)+1] { // interpolation would round equal values
			return values[int(rank)], true
		}
		return values[int(rank)]*(1-fraction) + values[int(rank)+1]*fraction, true
	})
}
