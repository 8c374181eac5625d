package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/shard/query/promql/partial"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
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
	scratch              []promql.FPoint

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

// flush adds the batch to the result.
func (b *batcher) flush(ctx context.Context) error {
	b.bytes = b.heldBytes() + max(b.loadBytes, b.batchBytes) // a large device is part of both
	err := b.evaluate(ctx)
	for _, s := range b.batch {
		s.Release()
	}
	b.batch, b.points, b.batchBytes = b.batch[:0], 0, 0
	b.work.Yield()
	return refuse(err)
}

func (b *batcher) evaluate(ctx context.Context) error {
	if n, ok := b.expr.(*parser.VectorSelector); ok && !n.Smoothed && !n.Anchored {
		if err := b.memory.Reserve(ctx, int64(b.bytes+b.steps*pointBytes)); err != nil {
			return err
		}
		return b.addAll(ctx, b.selected, b.result)
	}
	for _, s := range b.query.Selectors {
		b.data[s.Matchers[0]] = b.data[s.Matchers[0]][:0]
	}
	for i, s := range b.batch {
		key := b.query.Selectors[s.Selector].Matchers[0]
		b.data[key] = append(b.data[key], &b.batch[i])
	}
	if !slices.ContainsFunc(b.batch, func(s series) bool { return len(s.Weights) > 0 }) {
		return b.collect(ctx, b.expr, b.grid, b.result)
	}
	defer b.dropWeights()
	return b.collect(ctx, b.applyWeights(clone(b.expr)), b.grid, b.result)
}

// selected yields the result of a plain selector. The load has already chosen the sample of each step, and choosing it again
// in Prometheus' engine would double the cost of the most common panels.
func (b *batcher) selected(yield func(promql.Series) bool) {
	for _, s := range b.batch {
		w := &b.query.Selectors[0].Window
		points, offset := b.scratch[:0], b.grid.Start-w.From
		for t, v := range w.Steps(s.Samples) {
			points = append(points, promql.FPoint{T: t + offset, F: v})
		}
		if b.scratch = points; len(points) > 0 && !yield(promql.Series{Metric: s.Labels(), Floats: points}) {
			return
		}
	}
}
