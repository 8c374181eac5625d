package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/lib/slowlock"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/query/promql/partial"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// shardsAtOnce may each have a response in flight.
	shardsAtOnce = 8
	// A request of up to smallRequestBytes goes to more shards. Nodes queue them, and can share reads between those that they have.
	smallRequestBytes  = 256 << 10
	smallRequestShards = 72
	// requestBytesMax is below the size of a frame of the transport.
	requestBytesMax = 24 << 20
)

// fetch has the shards evaluate a local expression, or an aggregation of one, and combines their results.
func (s *splitter) fetch(ctx context.Context, expr parser.Expr, aggregation *parser.AggregateExpr, g partial.Grid) (promql.Matrix, error) {
	selectors, _ := selectorsOf(expr, g, 0)
	if len(selectors) == 0 { // it is within a subquery that has no steps
		return nil, nil
	}
	pinPlaceholders(expr, g, false)
	f := fragment{expr: expr.String(), aggregated: aggregation != nil, grid: g, lookback: s.lookback, named: s.named}
	if _, err := grammar.ParseExpr(f.expr); err != nil { // Prometheus prints labels such as "inf" without their quotes
		return nil, pushdown.ErrUnsupported
	}
	f.inputs = map[string]promql.Matrix{}
	for _, name := range placeholdersOf(expr) {
		f.inputs[name.Value] = s.results[name.Value]
	}
	request := f.encode()
	if len(request) > requestBytesMax {
		return nil, fmt.Errorf("the scalar operands need more than %d MiB: increase the step", requestBytesMax>>20)
	}
	var mu slowlock.Mutex
	result := partial.New(aggregation, g)
	ids := (&pushdown.Query{Selectors: selectors}).DeviceIDs()
	atOnce := shardsAtOnce
	if len(request) <= smallRequestBytes {
		atOnce = smallRequestShards
	}
	err := eachShard(ctx, s.shards, atOnce, ids, func(ctx context.Context, id telemetry.ShardID) error {
		return s.cluster.EvaluateOnShard(ctx, id, request, func(frame []byte) error {
			mu.Lock()
			defer mu.Unlock()
			return s.receive(ctx, result, frame)
		})
	})
	if err != nil {
		return nil, err
	}
	return sortedMatrix(result), nil
}

// pinPlaceholders adds @ to the placeholders in the parts of an expression that are evaluated only once. A shard then
// recognizes those parts in the text.
func pinPlaceholders(expr parser.Expr, g partial.Grid, once bool) {
	switch expr.(type) {
	case *parser.StepInvariantExpr:
		once = true
	case *parser.SubqueryExpr:
		once = false
	}
	if selector := selectorOf(expr); once && selector != nil && isPlaceholder(selector) {
		selector.Timestamp = &g.Start
	}
	for _, place := range operands(expr) {
		pinPlaceholders(*place, operandGrid(expr, g), once)
	}
}

// receive handles one frame of a shard.
func (v *evaluation) receive(ctx context.Context, result partial.Result, frame []byte) error {
	v.work.Yield()
	in := wire.NewReader(frame)
	switch in.Byte() {
	case frameRefusal:
		return errors.New(string(in.Rest()))
	case frameWarning:
		v.Warn(errors.New(string(in.Rest())))
	case frameInfo:
		v.Warn(info(in.Rest()))
	case frameRecords:
		for in.Len() > 0 && in.Err() == nil {
			result.Merge(in)
			bytes, _ := result.Size()
			if err := v.memory.Reserve(ctx, int64(v.bytes+resultCopies*bytes)); err != nil {
				return err
			}
		}
	default:
		in.Fail()
	}
	if in.Err() != nil {
		return fmt.Errorf("decode the PromQL result of a shard: %w", in.Err())
	}
	return v.checkSamples(result)
}

// eachShard calls ask concurrently for the shards of some devices. nil stands for all devices.
func eachShard(ctx context.Context, shards uint32, atOnce int, ids []string, ask func(context.Context, telemetry.ShardID) error) error {
	needed := make([]bool, shards)
	for _, id := range ids {
		needed[telemetry.ShardOf(id, shards)] = true
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(atOnce)
	for id := range shards {
		if ids == nil || needed[id] {
			g.Go(func() error { return ask(ctx, telemetry.ShardID(id)) })
		}
	}
	return g.Wait()
}
