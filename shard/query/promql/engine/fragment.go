package engine

import (
	"fmt"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/query/promql/partial"
)

// fragment is the part of a query that each shard evaluates. FORMAT.md describes its encoding.
type fragment struct {
	expr       string
	aggregated bool // the outermost operation is an aggregation across devices
	grid       partial.Grid
	lookback   time.Duration
	named      []string                 // labels that the whole query mentions
	inputs     map[string]promql.Matrix // by the name of a placeholder
}

// The first byte of a frame of the response.
const (
	frameRecords = 'r'
	frameWarning = 'w'
	frameInfo    = 'i'
	frameRefusal = 'e'
)

// resultCopies accounts for the frames or the matrix that a partial.Result turns into.
const resultCopies = 2

// info is an annotation that the response lists under infos.
type info string

func (i info) Error() string { return string(i) }
func (info) Unwrap() error   { return annotations.PromQLInfo }

func (f *fragment) encode() []byte {
	b := wire.AppendBool(wire.AppendString(nil, f.expr), f.aggregated)
	for _, v := range []int64{f.grid.Start, f.grid.End, f.grid.Step, f.lookback.Milliseconds()} {
		b = wire.AppendInt(b, v)
	}
	b = wire.AppendUint(b, uint64(len(f.named)))
	for _, name := range f.named {
		b = wire.AppendString(b, name)
	}
	b = wire.AppendUint(b, uint64(len(f.inputs)))
	for name, matrix := range f.inputs {
		b = wire.AppendUint(wire.AppendString(b, name), uint64(len(matrix)))
		for _, s := range matrix {
			b = partial.AppendSeries(b, s)
		}
	}
	return b
}

func decodeFragment(b []byte) (*fragment, error) {
	in := wire.NewReader(b)
	f := &fragment{expr: in.String(), aggregated: in.Bool(), inputs: map[string]promql.Matrix{}}
	f.grid = partial.Grid{Start: in.Int(), End: in.Int(), Step: in.Int()}
	f.lookback = time.Duration(in.Int()) * time.Millisecond
	for range in.Count(1) {
		f.named = append(f.named, in.String())
	}
	for range in.Count(2) {
		name := in.String()
		for range in.Count(2) {
			f.inputs[name] = append(f.inputs[name], partial.ReadSeries(in))
		}
	}
	if f.grid.Step < 1 {
		in.Fail()
	}
	if in.Err() != nil {
		return nil, fmt.Errorf("decode PromQL request: %w", in.Err())
	}
	return f, nil
}
