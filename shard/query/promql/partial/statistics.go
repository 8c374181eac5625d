package partial

import (
	"math"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/kahansum"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// statistics is the result of the aggregations whose state has a fixed size.
type statistics struct {
	table[statistic]
	op parser.ItemType
}

type statistic struct {
	count float64
	value float64 // a sum, an extreme, or the mean of a variance
	extra float64 // the rounding error of a sum, or the sum of squared deviations
	huge  float64 // the sum of the values above hugeValue, divided by hugeScale
}

// Huge values are summed separately, because an average must not overflow.
const (
	hugeValue = 0x1p959
	hugeScale = 0x1p64
)

func (s *statistics) Add(series promql.Series) {
	switch s.op {
	case parser.SUM, parser.AVG, parser.COUNT_VALUES:
		for cell, v := range s.cellsOf(series) {
			if cell.count++; math.Abs(v) > hugeValue {
				cell.huge += v / hugeScale
			} else {
				cell.value, cell.extra = kahansum.Inc(v, cell.value, cell.extra)
			}
		}
	default:
		for cell, v := range s.cellsOf(series) {
			s.combine(cell, statistic{count: 1, value: v, extra: 0 * v}) // the variance of an infinite value is NaN
		}
	}
}

func (s *statistics) combine(cell *statistic, other statistic) {
	if cell.count == 0 {
		*cell = other
		return
	}
	switch s.op {
	case parser.SUM, parser.AVG, parser.COUNT_VALUES:
		cell.value, cell.extra = kahansum.Inc(other.value, cell.value, cell.extra+other.extra)
		cell.huge += other.huge
	case parser.MIN:
		if other.value < cell.value || math.IsNaN(cell.value) {
			cell.value = other.value
		}
	case parser.MAX:
		if other.value > cell.value || math.IsNaN(cell.value) {
			cell.value = other.value
		}
	case parser.STDDEV, parser.STDVAR: // the pairwise update of Chan, Golub and LeVeque
		delta := other.value - cell.value
		shift := delta * (other.count / (cell.count + other.count))
		cell.value += shift
		cell.extra += other.extra + delta*shift*cell.count
	}
	cell.count += other.count
}

func (s *statistics) Encode(out *Frames) {
	const cellsPerRecord = 2048 // about a frame
	s.encode(out, cellsPerRecord, func(b []byte, cell *statistic) []byte {
		if b = wire.AppendUint(b, uint64(cell.count)); cell.count == 0 {
			return b
		}
		return wire.AppendFloat(wire.AppendFloat(wire.AppendFloat(b, cell.value), cell.extra), cell.huge)
	})
}

func (s *statistics) Merge(in *wire.Reader) {
	cells := s.readSpan(in)
	for i := range cells {
		if count := in.Uint(); count > 0 {
			s.combine(&cells[i], statistic{count: float64(count), value: in.Float(), extra: in.Float(), huge: in.Float()})
		}
	}
}

func (s *statistics) Matrix() promql.Matrix {
	return s.matrix(func(cell *statistic) (float64, bool) { return s.final(cell), cell.count > 0 })
}

func (s *statistics) final(cell *statistic) float64 {
	switch s.op {
	case parser.SUM, parser.COUNT_VALUES:
		return cell.value + cell.extra + cell.huge*hugeScale
	case parser.AVG:
		return (cell.value+cell.extra)/cell.count + cell.huge/cell.count*hugeScale
	case parser.COUNT:
		return cell.count
	case parser.GROUP:
		return 1
	case parser.STDVAR:
		return cell.extra / cell.count
	case parser.STDDEV:
		return math.Sqrt(cell.extra / cell.count)
	}
	return cell.value
}
