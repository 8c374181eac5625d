package partial

import (
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Grid is the evaluation times of an expression, in milliseconds. End is inclusive, and Step is positive.
type Grid struct{ Start, End, Step int64 }

// Steps returns the number of times.
func (g Grid) Steps() int {
	if g.End < g.Start {
		return 0
	}
	return g.index(g.End) + 1
}

func (g Grid) index(t int64) int    { return int((t - g.Start) / g.Step) }
func (g Grid) time(index int) int64 { return g.Start + int64(index)*g.Step }

// Result accumulates series.
type Result interface {
	// Add includes a series with at least one point. It does not retain the points.
	Add(promql.Series)
	// Encode writes the state as records.
	Encode(*Frames)
	// Merge includes the next record of a frame. An invalid record fails the reader.
	Merge(*wire.Reader)
	// Matrix returns the final series, in any order.
	Matrix() promql.Matrix
	// Size returns the approximate memory, and a lower bound on the samples of Matrix.
	Size() (bytes, samples int)
}

// New returns the result of an aggregation, whose parameter must be a literal. It takes the series of the operand, or for
// count_values those of the aggregation itself. Without an aggregation, the result is the union of its series.
func New(n *parser.AggregateExpr, grid Grid) Result {
	if n == nil {
		return &union{}
	}
	switch n.Op {
	case parser.TOPK, parser.BOTTOMK, parser.LIMITK:
		return &ranking{table: newTable[shortlist](n, grid), op: n.Op, k: int(n.Param.(*parser.NumberLiteral).Val)}
	case parser.QUANTILE:
		return &quantiles{table: newTable[[]float64](n, grid), q: n.Param.(*parser.NumberLiteral).Val}
	}
	return &statistics{table: newTable[statistic](n, grid), op: n.Op}
}

// Supports reports whether New accepts a numeric parameter. Prometheus has special results or errors for the others.
func Supports(op parser.ItemType, parameter float64) bool {
	if op == parser.QUANTILE {
		return 0 <= parameter && parameter <= 1
	}
	return op != parser.LIMIT_RATIO && 1 <= parameter && parameter < 1<<30
}

const (
	pointBytes  = 16
	seriesBytes = 160 // headers and map entries of a series or group
)

// union keeps all series.
type union struct {
	matrix         promql.Matrix
	bytes, samples int
}

func (u *union) Add(s promql.Series) {
	u.keep(promql.Series{Metric: s.Metric, Floats: append([]promql.FPoint(nil), s.Floats...)})
}

func (u *union) keep(s promql.Series) {
	u.matrix = append(u.matrix, s)
	u.samples += len(s.Floats)
	u.bytes += SeriesBytes(s)
}

func (u *union) Encode(out *Frames)         { out.addMatrix(u.matrix) }
func (u *union) Merge(in *wire.Reader)      { u.keep(ReadSeries(in)) }
func (u *union) Matrix() promql.Matrix      { return u.matrix }
func (u *union) Size() (bytes, samples int) { return u.bytes, u.samples }

// SeriesBytes returns the approximate memory of a series.
func SeriesBytes(s promql.Series) int {
	return seriesBytes + int(s.Metric.ByteSize()) + len(s.Floats)*pointBytes
}
