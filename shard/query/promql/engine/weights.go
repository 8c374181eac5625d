package engine

import (
	"maps"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"

	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
)

// weightsName is the label of the matchers that select weights.
const weightsName = placeholderPrefix + "weights"

// applyWeights rewrites counts and averages over time as sums, because a sample from a rollup stands for many readings.
func (b *batcher) applyWeights(expr parser.Expr) parser.Expr {
	for _, place := range operands(expr) {
		*place = b.applyWeights(*place)
	}
	call, ok := expr.(*parser.Call)
	if !ok || call.Func.Name != "count_over_time" && call.Func.Name != "avg_over_time" || selectorOf(call.Args[0]) == nil {
		return expr
	}
	count := newCall("sum_over_time", clone(call.Args[0]))
	selector, key := selectorOf(count.Args[0]), labels.MustNewMatcher(labels.MatchEqual, weightsName, "")
	for _, s := range b.data[selector.LabelMatchers[0]] {
		weights := weightsOf(s.(*series).Series)
		b.data[key] = append(b.data[key], &series{weights, b.work})
		b.bytes += len(weights.Samples) * pushdown.SampleBytes
	}
	if selector.LabelMatchers = []*labels.Matcher{key}; call.Func.Name == "count_over_time" {
		return count
	}
	return &parser.BinaryExpr{
		Op: parser.DIV, LHS: newCall("sum_over_time", call.Args[0]), RHS: count,
		VectorMatching: &parser.VectorMatching{Card: parser.CardOneToOne},
	}
}

// dropWeights frees the series of applyWeights.
func (b *batcher) dropWeights() {
	maps.DeleteFunc(b.data, func(key *labels.Matcher, _ []storage.Series) bool { return key.Name == weightsName })
}

// weightsOf returns a series whose values are the numbers of readings that the samples of another stand for.
func weightsOf(s *pushdown.Series) *pushdown.Series {
	out := &pushdown.Series{Labels: s.Labels, Samples: make([]pushdown.Sample, len(s.Samples))}
	weights := s.Weights
	for i, sample := range s.Samples {
		out.Samples[i] = pushdown.Sample{Time: sample.Time, Value: 1}
		for ; len(weights) > 0 && weights[0].Time <= sample.Time; weights = weights[1:] {
			if weights[0].Time == sample.Time {
				out.Samples[i] = weights[0]
			}
		}
	}
	return out
}
