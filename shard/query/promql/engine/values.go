package engine

import (
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"

	"github.com/sluice-iot/sluice/shard/query/promql/partial"
)

// placeholderPrefix begins the metric names of computed results. No sensor name has a control character.
const placeholderPrefix = "\x01"

// newPlaceholder returns the selector of a computed result. Its range sees only the point at the time of each step, so no
// look-back fills the gaps of the result.
func newPlaceholder(number int) *parser.MatrixSelector {
	name := labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, placeholderPrefix+strconv.Itoa(number))
	return &parser.MatrixSelector{VectorSelector: &parser.VectorSelector{LabelMatchers: []*labels.Matcher{name}}, Range: time.Millisecond}
}

func isPlaceholder(n *parser.VectorSelector) bool {
	m := n.LabelMatchers[0]
	return m.Name == model.MetricNameLabel && m.Type == labels.MatchEqual && strings.HasPrefix(m.Value, placeholderPrefix)
}

// placeholdersOf returns the matchers that name the computed results in an expression.
func placeholdersOf(expr parser.Expr) (names []*labels.Matcher) {
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		if n, ok := node.(*parser.VectorSelector); ok && isPlaceholder(n) {
			names = append(names, n.LabelMatchers[0])
		}
		return nil
	})
	return names
}

// bind gives the placeholders of an expression their results.
func (v *evaluation) bind(expr parser.Expr, results map[string]promql.Matrix) {
	for _, name := range placeholdersOf(expr) {
		list := make([]storage.Series, len(results[name.Value]))
		for i, s := range results[name.Value] {
			list[i] = promql.NewStorageSeries(s)
		}
		v.data[name] = list
	}
}

// eachSeries presents a numeric value as series that have points. The points are valid until the next series.
func eachSeries(value parser.Value) iter.Seq[promql.Series] {
	return func(yield func(promql.Series) bool) {
		switch v := value.(type) {
		case promql.Scalar:
			yield(promql.Series{Floats: []promql.FPoint{{T: v.T, F: v.V}}})
		case promql.Vector:
			point := make([]promql.FPoint, 1)
			for _, s := range v {
				if point[0] = (promql.FPoint{T: s.T, F: s.F}); !yield(promql.Series{Metric: s.Metric, Floats: point}) {
					return
				}
			}
		case promql.Matrix:
			for _, s := range v {
				if len(s.Floats) > 0 && !yield(s) {
					return
				}
			}
		}
	}
}

// copyMatrix returns a numeric value as a sorted matrix with points of its own.
func copyMatrix(value parser.Value) promql.Matrix {
	all := partial.New(nil, partial.Grid{})
	for s := range eachSeries(value) {
		all.Add(s)
	}
	return sortedMatrix(all)
}

// sortedMatrix orders a result by labels, so that it does not depend on the number of shards.
func sortedMatrix(result partial.Result) promql.Matrix {
	matrix := result.Matrix()
	slices.SortFunc(matrix, func(a, b promql.Series) int { return labels.Compare(a.Metric, b.Metric) })
	return matrix
}

// vectorOf converts a matrix with one step.
func vectorOf(matrix promql.Matrix) promql.Vector {
	vector := make(promql.Vector, len(matrix))
	for i, s := range matrix {
		vector[i] = promql.Sample{Metric: s.Metric, T: s.Floats[0].T, F: s.Floats[0].F}
	}
	return vector
}

func bytesOf(value parser.Value) (bytes int) {
	for s := range eachSeries(value) {
		bytes += partial.SeriesBytes(s)
	}
	return bytes
}
