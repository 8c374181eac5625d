package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/internal/promql/pushdown"
	"github.com/sluice-iot/sluice/internal/querymem"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Cluster reaches the leaders of shards. It is implemented by route.Router.
type Cluster interface {
	// WithShards calls query with the number of shards, and fails if that number may have changed before query returned.
	WithShards(ctx context.Context, query func(shards uint32) error) error
	// ListSeries returns one page of pushdown.List.
	ListSeries(context.Context, telemetry.ShardID, *pushdown.ListRequest) (*pushdown.ListResponse, error)
	// ReadSamples returns one page of pushdown.Read.
	ReadSamples(context.Context, telemetry.ShardID, *pushdown.SampleRequest) ([]pushdown.Samples, error)
}

// Limits bound the queries of one node.
type Limits struct {
	Series        int           // matched by the selectors of a query, or label values in a response
	Samples       int           // loaded from the shards by a query, at about 11 bytes each
	EngineSamples int           // held during an evaluation, including the result, at 16 bytes or more each
	Bytes         int64         // estimated memory of a query; a memory limit of the process can lower it
	Timeout       time.Duration // of a query, including its time in the queue
	Running       int           // concurrent queries
	Queued        int           // queries that wait; further ones are refused
}

// DefaultLimits allow queries of 100,000 devices, and a dashboard of many panels to queue.
var DefaultLimits = Limits{
	Series: 200_000, Samples: 20_000_000, EngineSamples: 5_000_000, Bytes: querymem.DefaultBytes,
	Timeout: 30 * time.Second, Running: 4, Queued: 128,
}

// Version is the Prometheus release that the engine comes from. Clients derive the supported features from it.
const Version = "3.16.0"

// subqueryStep is the default resolution of a subquery, as with Prometheus' default evaluation interval.
const subqueryStep = time.Minute

var (
	// ErrTimeout is wrapped by the error of a query that ran out of time.
	ErrTimeout = errors.New("query timed out")
	// ErrBusy refuses a query because the queue is full.
	ErrBusy = fmt.Errorf("too many concurrent PromQL queries: %w", store.ErrUnavailable)
)

// InvalidError reports an expression that cannot be evaluated on any data. Syntax and type errors begin with line:column.
type InvalidError struct{ Err error }

func (e *InvalidError) Error() string { return e.Err.Error() }

// Unwrap returns the error of the parser.
func (e *InvalidError) Unwrap() error { return e.Err }

// Engine evaluates queries.
type Engine struct {
	limits   Limits
	cluster  Cluster
	promql   *promql.Engine
	admitted chan struct{} // one token per running or waiting query
	running  chan struct{}
	memory   *querymem.Pool
}

// New returns an engine.
func New(logger *slog.Logger, limits Limits, cluster Cluster) *Engine {
	return &Engine{
		limits: limits, cluster: cluster, memory: querymem.NewPool(limits.Bytes, limits.Running),
		admitted: make(chan struct{}, limits.Running+limits.Queued), running: make(chan struct{}, limits.Running),
		promql: promql.NewEngine(promql.EngineOpts{
			Logger: logger, Parser: grammar, MaxSamples: limits.EngineSamples, Timeout: limits.Timeout,
			LookbackDelta:    time.Duration(pushdown.LookbackMax) * time.Millisecond,
			EnableAtModifier: true, EnableNegativeOffset: true,
			NoStepSubqueryIntervalFn: func(int64) int64 { return subqueryStep.Milliseconds() },
		}),
	}
}

// Query is an instant query at Start if Step is 0, and otherwise a range query.
type Query struct {
	Expr       string
	Start, End time.Time
	Step       time.Duration
	Lookback   time.Duration // a fixed look-back as in Prometheus; 0 adapts it to each series
}

// Evaluate passes the result of a query to use, which must not retain it. The query counts as running until use returns.
func (e *Engine) Evaluate(ctx context.Context, q Query, use func(*promql.Result) error) error {
	return e.Admit(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		source := newQuerier(e, q.Lookback)
		source.plan, source.cancel = &plan{source: source, memory: allowance(ctx)}, cancel
		defer source.plan.close()
		query, err := e.parse(ctx, q, source)
		if err != nil {
			return &InvalidError{err}
		}
		defer query.Close()
		statement := query.Statement().(*parser.EvalStmt)
		source.inspect(statement.Expr)
		if err := source.plan.prepare(ctx, statement); err != nil {
			return err
		}
		result := execute(ctx, query)
		switch {
		case source.err != nil:
			return source.err
		case errors.As(result.Err, new(promql.ErrTooManySamples)):
			return fmt.Errorf("the evaluation needs more than %d samples in memory: aggregate, select fewer series or increase the step", e.limits.EngineSamples)
		case result.Err != nil:
			return result.Err
		}
		result.Warnings.Merge(source.warnings)
		return use(result)
	})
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

func (e *Engine) parse(ctx context.Context, q Query, source *querier) (promql.Query, error) {
	if err := source.plan.size.add(q.Expr); err != nil {
		return nil, err
	}
	opts := promql.NewPrometheusQueryOpts(false, q.Lookback, nil)
	if q.Step == 0 {
		return e.promql.NewInstantQuery(ctx, source, opts, q.Expr, q.Start)
	}
	return e.promql.NewRangeQuery(ctx, source, opts, q.Expr, q.Start, q.End, q.Step)
}

type allowanceKey struct{}

// allowance returns the memory of the admitted query that a context belongs to.
func allowance(ctx context.Context) *querymem.Allowance {
	return ctx.Value(allowanceKey{}).(*querymem.Allowance)
}

// Admit runs a query in its turn and within the timeout. The other methods admit themselves, unless they get the context
// that Admit passes to query. A caller can thus include parsing and the response in the turn.
func (e *Engine) Admit(ctx context.Context, query func(context.Context) error) (err error) {
	if ctx.Value(allowanceKey{}) != nil {
		return query(ctx)
	}
	select {
	case e.admitted <- struct{}{}:
		defer func() { <-e.admitted }()
	default:
		return ErrBusy
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, e.limits.Timeout)
	defer cancel()
	select {
	case e.running <- struct{}{}:
		defer func() { <-e.running }()
		memory := e.memory.Open()
		defer memory.Close()
		err = query(context.WithValue(ctx, allowanceKey{}, memory))
	case <-ctx.Done():
		err = ctx.Err()
	}
	switch deadline, _ := ctx.Deadline(); {
	case err == nil:
		return nil
	case !time.Now().Before(deadline):
		return fmt.Errorf("%w after %v: select fewer series or a shorter period, or check sluice status", ErrTimeout, deadline.Sub(began).Round(time.Millisecond))
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return err
}
