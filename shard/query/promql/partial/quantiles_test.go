package partial

import (
	"testing"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
)

func TestTheQuantileOfEqualValuesIsThatValue(t *testing.T) {
	for _, q := range []float64{0.05, 0.3, 0.8, 0.99} {
		result := New(&parser.AggregateExpr{Op: parser.QUANTILE, Param: &parser.NumberLiteral{Val: q}}, Grid{Step: 1})
		for range 20 {
			result.Add(promql.Series{Floats: []promql.FPoint{{F: 21.7}}})
		}
		if got := result.Matrix()[0].Floats[0].F; got != 21.7 {
			t.Errorf("quantile %v is %v", q, got)
		}
	}
}
