package engine

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/shard/query/promql/partial"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/shard/query/querymem"
)

// evaluator is Prometheus' engine and its limits.
type evaluator struct {
	limits Limits
	promql *promql.Engine
}

func newEvaluator(logger *slog.Logger, limits Limits) evaluator {
	return evaluator{limits, promql.NewEngine(promql.EngineOpts{
		Logger: logger, Parser: grammar, MaxSamples: limits.EngineSamples, Timeout: timeoutFactor * limits.Timeout,
		LookbackDelta:    time.Duration(pushdown.LookbackMax) * time.Millisecond,
		EnableAtModifier: true, EnableNegativeOffset: true,
		NoStepSubqueryIntervalFn: func(int64) int64 { return subqueryStep.Milliseconds() },
	})}
}

// evaluation runs expressions on series that are already in memory. It belongs to one query on one node or shard.
type evaluation struct {
	storage.LabelQuerier // answers nothing: Prometheus' engine does not call it
	evaluator

	lookback time.Duration
	named    []string // labels that the query mentions
	memory   *querymem.Allowance
	work     *background.Work

	data     map[*labels.Matcher][]storage.Series // by the first matcher of a selector
	bytes    int                                  // held outside Prometheus' engine
	warnings annotations.Annotations
}

func (e evaluator) newEvaluation(memory *querymem.Allowance, lookback time.Duration, named []string) *evaluation {
	return &evaluation{
		LabelQuerier: storage.NoopQuerier(), evaluator: e, lookback: lookback, named: named,
		memory: memory, work: background.Query(), data: map[*labels.Matcher][]storage.Series{},
	}
}

// Querier implements storage.Queryable.
func (v *evaluation) Querier(_, _ int64) (storage.Querier, error) { return v, nil }

// Select implements storage.Querier.
func (v *evaluation) Select(_ context.Context, _ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	return &seriesSet{rest: v.data[matchers[0]]}
}

// warningsMax is more than a response shows. Each device can cause a warning of its own.
const warningsMax = 100

// Warn adds a warning or an info to the result.
func (v *evaluation) Warn(err error) {
	if len(v.warnings) < warningsMax {
		v.warnings.Add(err)
	}
}

// check refuses a preprocessed expression that exceeds the limits whatever the data.
func (v *evaluation) check(ctx context.Context, expr parser.Expr, g partial.Grid, size inputSize) error {
	p := &plan{source: v, size: size}
	defer p.close()
	return p.prepare(ctx, clone(expr), g)
}

// run evaluates a preprocessed expression, as an instant query if the grid has one step. use must not retain the points.
func (v *evaluation) run(ctx context.Context, expr parser.Expr, g partial.Grid, use func(parser.Value) error) error {
	if g.Steps() == 0 {
		return use(promql.Matrix{})
	}
	query, err := v.promql.NewInstantQuery(ctx, v, promql.NewPrometheusQueryOpts(false, v.lookback, nil), "0", time.UnixMilli(g.Start))
	if err != nil {
		return err
	}
	defer query.Close()
	statement := query.Statement().(*parser.EvalStmt)
	if statement.Expr = clone(expr); g.Steps() > 1 {
		statement.End, statement.Interval = time.UnixMilli(g.End), time.Duration(g.Step)*time.Millisecond
	}
	p := &plan{source: v}
	defer p.close()
	if err := p.prepare(ctx, statement.Expr, g); err != nil {
		return err
	}
	result := execute(ctx, query)
	if errors.As(result.Err, new(promql.ErrTooManySamples)) {
		return v.limits.errEngineSamples()
	} else if result.Err != nil {
		return result.Err
	}
	for _, warning := range result.Warnings {
		v.Warn(warning)
	}
	return use(result.Value)
}

// execute runs a query. Prometheus multiplies the sample counts of nested subqueries for its statistics, and its metric
// panics if the product overflows.
func execute(ctx context.Context, query promql.Query) (result *promql.Result) {
	defer func() {
		if counts := query.Stats().Samples; min(counts.TotalSamples, counts.SamplesRead) < 0 && recover() != nil {
			result = &promql.Result{Err: errors.New("the nested subqueries cover more than 2^63 samples: use fewer of them")}
		}
	}()
	return query.Exec(ctx)
}

// collect evaluates an expression into a result.
func (v *evaluation) collect(ctx context.Context, expr parser.Expr, g partial.Grid, into partial.Result) error {
	return v.run(ctx, expr, g, func(value parser.Value) error { return v.addAll(ctx, eachSeries(value), into) })
}

func (v *evaluation) addAll(ctx context.Context, all iter.Seq[promql.Series], into partial.Result) error {
	before, _ := into.Size()
	reserved := 0
	for s := range all {
		into.Add(s)
		if bytes, _ := into.Size(); bytes-before >= reserved+reserveBytes {
			reserved = bytes - before
			if err := v.memory.Reserve(ctx, int64(v.bytes+reserved)); err != nil {
				return err
			}
		}
	}
	return v.checkSamples(into)
}

// reserveBytes is the growth of a result at which its memory is reserved.
const reserveBytes = 1 << 20

func (v *evaluation) checkSamples(result partial.Result) error {
	if _, samples := result.Size(); samples > v.limits.EngineSamples {
		return v.limits.errEngineSamples()
	}
	return nil
}

func (l *Limits) errEngineSamples() error {
	return fmt.Errorf("the evaluation needs more than %d samples in memory: aggregate, select fewer series or increase the step", l.EngineSamples)
}

func (l *Limits) errSamples() error {
	return fmt.Errorf("the query loads more than %d samples at once: select fewer series or a shorter period, or use sluice query --step", l.Samples)
}
