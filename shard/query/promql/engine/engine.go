package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/shard/query/promql/partial"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/shard/query/querymem"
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
	ReadSamples(context.Context, telemetry.ShardID, *pushdown.SampleRequest) ([][]pushdown.Sample, error)
	// EvaluateOnShard passes the frames of Worker.Evaluate to use, or returns pushdown.ErrUnsupported if the query cannot be split.
	EvaluateOnShard(ctx context.Context, id telemetry.ShardID, request []byte, use func(frame []byte) error) error
}

// Limits bound the queries of one node.
type Limits struct {
	Series        int           // of one device in a selector, of an unsplit query, or in a list of series or label values
	Samples       int           // loaded for one device, or by an unsplit query, at 16 bytes each
	EngineSamples int           // held during an evaluation, including the result, at 16 bytes or more each
	Bytes         int64         // estimated memory of a query; a memory limit of the process can lower it
	Timeout       time.Duration // of a query, including its time in the queue
	Running       int           // concurrent queries
	Queued        int           // queries that wait; further ones are refused
}

// DefaultLimits allow results with a million series, and a dashboard of many panels to queue.
var DefaultLimits = Limits{
	Series: 200_000, Samples: 20_000_000, EngineSamples: 5_000_000, Bytes: querymem.DefaultBytes,
	Timeout: 30 * time.Second, Running: 4, Queued: 128,
}

// timeoutFactor lets a query ask for two minutes, which is the default of Prometheus.
const timeoutFactor = 4

// Version is the Prometheus release that the engine comes from. Clients derive the supported features from it.
const Version = "3.17.1"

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
	evaluator
	cluster  Cluster
	flights  flights
	admitted chan struct{} // one token per running or waiting query
	running  chan struct{}
	memory   *querymem.Pool
}

// New returns an engine.
func New(logger *slog.Logger, limits Limits, cluster Cluster) *Engine {
	return &Engine{
		evaluator: newEvaluator(logger, limits), cluster: cluster, memory: querymem.NewPool(limits.Bytes, limits.Running),
		admitted: make(chan struct{}, limits.Running+limits.Queued), running: make(chan struct{}, limits.Running),
		flights: flights{byQuery: map[flightKey]*flight{}},
	}
}

// Query is an instant query at Start if Step is 0, and otherwise a range query.
type Query struct {
	Expr       string
	Start, End time.Time
	Step       time.Duration
	Lookback   time.Duration // a fixed look-back as in Prometheus; 0 adapts it to each series
	Timeout    time.Duration // if longer, it replaces Limits.Timeout, up to timeoutFactor times that
	MaxAge     time.Duration // accepts the result of an identical query that began up to this long ago
	Scope      Scope
}

func (q *Query) grid() partial.Grid {
	g := partial.Grid{Start: q.Start.UnixMilli(), End: q.Start.UnixMilli(), Step: max(1, q.Step.Milliseconds())}
	if q.Step != 0 {
		g.End += floorTo(q.End.UnixMilli()-g.Start, g.Step)
	}
	return g
}

// Evaluate passes the result of a query to use, which must neither retain nor modify its series. The query counts as running
// until use returns.
func (e *Engine) Evaluate(ctx context.Context, q Query, use func(*promql.Result) error) error {
	return e.enqueue(ctx, q.Timeout, func(ctx context.Context) error {
		return e.flights.do(ctx, &q, func(use func(*promql.Result) error) error {
			return e.inTurn(ctx, func(ctx context.Context) error { return e.evaluate(ctx, &q, use) })
		}, use)
	})
}

func (e *Engine) evaluate(ctx context.Context, q *Query, use func(*promql.Result) error) error {
	var size inputSize
	expr, err := e.parse(ctx, q, &size)
	if err != nil {
		return &InvalidError{err}
	}
	q.Scope.restrictAll(expr)
	v := e.newEvaluation(allowance(ctx), q.Lookback, namedLabels(expr))
	if err := v.check(ctx, expr, q.grid(), size); err != nil {
		return err
	}
	matrix, rest, err := e.gather(ctx, v, expr, q.grid())
	if err != nil {
		return err
	}
	respond := func(value parser.Value) error {
		if _, isMatrix := value.(promql.Matrix); !isMatrix && q.Step != 0 {
			value = copyMatrix(value)
		}
		return use(&promql.Result{Value: value, Warnings: v.warnings})
	}
	switch {
	case rest != nil:
		return v.run(ctx, rest, q.grid(), respond)
	case q.Step == 0 && expr.Type() == parser.ValueTypeVector:
		return respond(vectorOf(matrix))
	}
	return respond(matrix)
}

// gather asks the shards. It returns the result, or an expression whose data the evaluation now has.
func (e *Engine) gather(ctx context.Context, v *evaluation, expr parser.Expr, g partial.Grid) (matrix promql.Matrix, rest parser.Expr, err error) {
	if !contains(expr, func(x parser.Expr) bool { return selectorOf(x) != nil }) {
		return nil, expr, nil
	}
	err = e.cluster.WithShards(ctx, func(shards uint32) (err error) {
		s := splitter{evaluation: v, cluster: e.cluster, shards: shards, results: map[string]promql.Matrix{}}
		if matrix, rest, err = s.split(ctx, expr, g); !errors.Is(err, pushdown.ErrUnsupported) {
			return err
		}
		*v, rest = *e.newEvaluation(v.memory, v.lookback, v.named), expr
		return e.newQuerier(v).loadSelectors(ctx, shards, expr, g)
	})
	return matrix, rest, err
}

// parse returns the preprocessed expression of a query.
func (e *Engine) parse(ctx context.Context, q *Query, size *inputSize) (_ parser.Expr, err error) {
	if err := size.add(q.Expr); err != nil {
		return nil, err
	}
	var query promql.Query
	if q.Step == 0 {
		query, err = e.promql.NewInstantQuery(ctx, nil, nil, q.Expr, q.Start)
	} else {
		query, err = e.promql.NewRangeQuery(ctx, nil, nil, q.Expr, q.Start, q.End, q.Step)
	}
	if err != nil {
		return nil, err
	}
	return query.Statement().(*parser.EvalStmt).Expr, nil
}

type allowanceKey struct{}

// allowance returns the memory of the admitted query that a context belongs to.
func allowance(ctx context.Context) *querymem.Allowance {
	return ctx.Value(allowanceKey{}).(*querymem.Allowance)
}

// Admit runs a query in its turn and within the timeout. The methods that list series and labels do so themselves, unless they get the context
// that Admit passes to query. A caller can thus include parsing and the response in the turn.
func (e *Engine) Admit(ctx context.Context, query func(context.Context) error) error {
	if ctx.Value(allowanceKey{}) != nil {
		return query(ctx)
	}
	return e.enqueue(ctx, 0, func(ctx context.Context) error { return e.inTurn(ctx, query) })
}

// inTurn waits until a query may run, and gives it an allowance.
func (e *Engine) inTurn(ctx context.Context, query func(context.Context) error) error {
	select {
	case e.running <- struct{}{}:
		defer func() { <-e.running }()
		memory := e.memory.Open()
		defer memory.Close()
		return query(context.WithValue(ctx, allowanceKey{}, memory))
	case <-ctx.Done():
		return ctx.Err()
	}
}

// enqueue applies the bound of the queue and the timeout.
func (e *Engine) enqueue(ctx context.Context, timeout time.Duration, query func(context.Context) error) (err error) {
	select {
	case e.admitted <- struct{}{}:
		defer func() { <-e.admitted }()
	default:
		return ErrBusy
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, min(max(timeout, e.limits.Timeout), timeoutFactor*e.limits.Timeout))
	defer cancel()
	err = query(ctx)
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
