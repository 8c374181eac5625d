package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/sluice-iot/sluice/shard/query/promql/partial"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/shard/query/querymem"
)

// Worker evaluates the parts of queries that an Engine sends to the shards of a node. It is safe for concurrent use.
type Worker struct {
	evaluator
	memory      *querymem.Pool
	silences    pushdown.Silences
	batchSeries int
}

// NewWorker returns a worker.
func NewWorker(logger *slog.Logger, limits Limits) *Worker {
	return &Worker{evaluator: newEvaluator(logger, limits), memory: querymem.NewPool(limits.Bytes, shardsAtOnce), batchSeries: batchSeries}
}

// AdmitFunc waits for the turn of a request that reads some devices. nil stands for all devices.
type AdmitFunc func(ctx context.Context, ids []string) (release func(), err error)

// refusal is an error that the query itself causes, so that a retry would not help.
type refusal struct{ error }

func refuse(err error) error {
	if err == nil {
		return nil
	}
	return refusal{err}
}

// Evaluate answers the request of Cluster.EvaluateOnShard. It returns all frames at once, so that neither its turn nor its
// memory allowance depends on the receiver, which may itself be waiting for another query.
func (w *Worker) Evaluate(ctx context.Context, shard pushdown.Shard, request []byte, admit AdmitFunc) ([][]byte, error) {
	f, err := decodeFragment(request)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeoutFactor*w.limits.Timeout) // the answering node usually cancels earlier
	defer cancel()
	frames, err := w.evaluate(ctx, shard, f, admit)
	if r, ok := errors.AsType[refusal](err); ok && ctx.Err() == nil {
		return [][]byte{append([]byte{frameRefusal}, r.Error()...)}, nil
	}
	return frames, err
}

func (w *Worker) evaluate(ctx context.Context, shard pushdown.Shard, f *fragment, admit AdmitFunc) ([][]byte, error) {
	expr, aggregation, err := f.parse()
	if err != nil {
		return nil, refuse(err)
	}
	memory := w.memory.Open()
	defer memory.Close()
	b := newBatcher(w.newEvaluation(memory, f.lookback, f.named), f, expr, aggregation, w.batchSeries)
	b.query.Silences = &w.silences
	release, err := admit(ctx, b.query.DeviceIDs())
	if err != nil {
		return nil, err
	}
	defer release()
	if err := pushdown.Load(ctx, shard, &b.query, b); err != nil {
		return nil, err
	}
	if err := b.flush(ctx); err != nil { // also an empty batch, because an invalid argument is an error without any data
		return nil, err
	}
	records := partial.Frames{Kind: frameRecords}
	b.result.Encode(&records)
	return append(records.All(), annotationFrames(b.warnings)...), nil
}

// parse returns the expression that each batch evaluates, and the aggregation that combines its series, if any.
func (f *fragment) parse() (expr parser.Expr, aggregation *parser.AggregateExpr, err error) {
	if expr, err = grammar.ParseExpr(f.expr); err != nil {
		return nil, nil, fmt.Errorf("parse %.200q on a shard: %w", f.expr, err)
	}
	if n, ok := expr.(*parser.AggregateExpr); ok && f.aggregated {
		if aggregation = n; n.Op != parser.COUNT_VALUES {
			expr = n.Expr
		}
	}
	expr, err = promql.PreprocessExpr(expr, time.UnixMilli(f.grid.Start), time.UnixMilli(f.grid.End), time.Duration(f.grid.Step)*time.Millisecond)
	return expr, aggregation, err
}

func annotationFrames(all annotations.Annotations) (frames [][]byte) {
	for _, err := range all {
		kind := byte(frameWarning)
		if errors.Is(err, annotations.PromQLInfo) {
			kind = frameInfo
		}
		frames = append(frames, append([]byte{kind}, err.Error()...))
	}
	return frames
}
