package engine

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
)

const (
	// sharedBytesMax allows the result of a panel with 100 lines.
	sharedBytesMax = 1 << 20
	// sharedResultsMax results are kept for queries with a MaxAge, each for at most sharedAgeMax.
	sharedResultsMax = 64
	sharedAgeMax     = 5 * time.Minute
)

// flights lets identical queries share an evaluation. A query must see all earlier writes, so it cannot join an evaluation that
// began before it arrived, less its MaxAge. It waits for that one to end, and shares the next with the others that waited.
type flights struct {
	mu      sync.Mutex
	byQuery map[flightKey]*flight
}

type flightKey struct {
	expr           string
	start, end     int64
	step, lookback time.Duration
	scope          Scope
}

// flight is one evaluation.
type flight struct {
	began time.Time
	done  chan struct{}

	// The rest is set before done is closed.
	ended    bool
	value    parser.Value // nil after an error, or if the result is too large
	warnings annotations.Annotations
}

// do passes a result to use, from evaluate or from an identical query.
func (fs *flights) do(ctx context.Context, q *Query, evaluate func(use func(*promql.Result) error) error, use func(*promql.Result) error) error {
	key := flightKey{q.Expr, q.Start.UnixMilli(), q.End.UnixMilli(), q.Step, q.Lookback, q.Scope}
	oldest := time.Now().Add(-q.MaxAge)
	for {
		f, leads := fs.join(key, oldest)
		if leads {
			defer fs.end(key, f, 0)
			return evaluate(func(r *promql.Result) error {
				f.keep(r, q.Expr)
				fs.end(key, f, min(q.MaxAge, sharedAgeMax))
				return use(r)
			})
		}
		select {
		case <-f.done:
		case <-ctx.Done():
			return ctx.Err()
		}
		if f.value == nil {
			return evaluate(use)
		}
		if f.began.After(oldest) {
			return use(&promql.Result{Value: f.value, Warnings: maps.Clone(f.warnings)})
		}
	}
}

func (fs *flights) join(key flightKey, oldest time.Time) (f *flight, leads bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if f = fs.byQuery[key]; f != nil && (!f.ended || f.began.After(oldest)) {
		return f, false
	}
	f = &flight{began: time.Now(), done: make(chan struct{})}
	fs.byQuery[key] = f
	return f, true
}

// end wakes the queries that wait for a flight, and keeps its result for some time. Further calls have no effect.
func (fs *flights) end(key flightKey, f *flight, keep time.Duration) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if f.ended {
		return
	}
	f.ended = true
	close(f.done)
	if keep == 0 || f.value == nil || len(fs.byQuery) > sharedResultsMax {
		delete(fs.byQuery, key)
		return
	}
	time.AfterFunc(keep, func() {
		fs.mu.Lock()
		defer fs.mu.Unlock()
		if fs.byQuery[key] == f {
			delete(fs.byQuery, key)
		}
	})
}

// keep copies a result if it is small.
func (f *flight) keep(r *promql.Result, expr string) {
	if bytesOf(r.Value) > sharedBytesMax {
		return
	}
	switch v := r.Value.(type) {
	case promql.Matrix:
		f.value = copyMatrix(v)
	case promql.Vector:
		f.value = slices.Clone(v)
	default:
		f.value = v
	}
	warnings, infos := r.Warnings.AsStrings(expr, 0, 0) // printing modifies Prometheus' annotations
	for _, text := range warnings {
		f.warnings.Add(errors.New(text))
	}
	for _, text := range infos {
		f.warnings.Add(info(text))
	}
}
