package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/internal/promql/partial"
	"github.com/sluice-iot/sluice/internal/promql/pushdown"
)

// A batch fits into the processor's cache and takes about a millisecond, of which starting the engine is a small part.
const (
	batchSeries = 512
	batchPoints = 32 << 10
)

// batcher evaluates an expression on a few devices at a time, and combines the results. It implements pushdown.Consumer.
type batcher struct {
	*evaluation
	expr      parser.Expr
	grid      partial.Grid
	query     pushdown.Query
	result    partial.Result
	steps     int  // the most of any operand
	separable bool // a batch may have only some series of a device

	seriesMax, pointsMax int
	batch                []series
	points               int // of the batch

	inputBytes, loadBytes, batchBytes int
}

func newBatcher(v *evaluation, f *fragment, expr parser.Expr, aggregation *parser.AggregateExpr, seriesMax int) *batcher {
	b := &batcher{
		evaluation: v, expr: expr, grid: f.grid, result: partial.New(aggregation, f.grid),
		query:     pushdown.Query{Named: f.named, SeriesMax: v.limits.Series},
		separable: !contains(expr, relatesSeries), seriesMax: seriesMax, pointsMax: batchPoints,
	}
	b.query.Selectors, b.steps = selectorsOf(expr, f.grid, f.lookback.Milliseconds())
	b.query.OnlyNamed = b.separable && aggregation != nil && !aggregation.Without && !selectsSeries(aggregation.Op) &&
		!slices.ContainsFunc(f.named, pushdown.DependsOnOtherLabels)
	v.bind(expr, f.inputs)
	for _, matrix := range f.inputs { // each batch evaluates them again
		b.seriesMax += len(matrix)
		b.pointsMax += len(matrix) * b.steps
		b.inputBytes += bytesOf(matrix)
	}
	return b
}

// relatesSeries reports whether the result of an operation for one series can depend on another. That includes series whose
// labels become the same.
func relatesSeries(expr parser.Expr) bool {
	switch n := expr.(type) {
	case *parser.AggregateExpr:
		return true
	case *parser.BinaryExpr:
		return n.LHS.Type() == parser.ValueTypeVector && n.RHS.Type() == parser.ValueTypeVector
	case *parser.Call:
		return rewritesLabels(n) || strings.HasPrefix(n.Func.Name, "histogram_")
	}
	selector := selectorOf(expr)
	return selector != nil && pushdown.MetricName(selector.LabelMatchers) == ""
}

// Device implements pushdown.Consumer.
func (b *batcher) Device(ctx context.Context, list []*pushdown.Series) error {
	for i, s := range list {
		if full := len(b.batch) >= b.seriesMax || b.points >= b.pointsMax; full && (i == 0 || b.separable) {
			if err := b.flush(ctx); err != nil {
				return err
			}
		}
		b.batch = append(b.batch, series{s, b.work})
		b.points += max(b.steps, len(s.Samples))
		b.batchBytes += seriesBytes + int(s.Labels.ByteSize()) + len(s.Samples)*pushdown.SampleBytes
	}
	return nil
}

// Reserve implements pushdown.Consumer.
func (b *batcher) Reserve(ctx context.Context, bytes, samples int) error {
	if samples > b.limits.Samples {
		return refuse(b.limits.errSamples())
	}
	b.loadBytes = bytes
	return refuse(b.memory.Reserve(ctx, int64(b.heldBytes()+b.loadBytes+b.batchBytes)))
}

func (b *batcher) heldBytes() int {
	bytes, _ := b.result.Size()
	return b.inputBytes + resultCopies*bytes
}

// flush evaluates the batch.
func (b *batcher) flush(ctx context.Context) error {
	weighted := false
	for i := range b.batch {
		s := &b.batch[i]
		key := b.query.Selectors[s.Selector].Matchers[0]
		b.data[key] = append(b.data[key], s)
		weighted = weighted || len(s.Weights) > 0
	}
	b.bytes = b.heldBytes() + max(b.loadBytes, b.batchBytes) // a large device is part of both
	expr := b.expr
	if weighted {
		expr = b.applyWeights(clone(expr))
		defer b.dropWeights()
	}
	err := b.collect(ctx, expr, b.grid, b.result)
	for _, s := range b.batch {
		s.Release()
	}
	for _, s := range b.query.Selectors {
		b.data[s.Matchers[0]] = b.data[s.Matchers[0]][:0]
	}
	b.batch, b.points, b.batchBytes = b.batch[:0], 0, 0
	b.work.Yield()
	return refuse(err)
}
