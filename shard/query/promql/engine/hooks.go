package engine

import (
	"slices"
	"sync"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"
)

// hook runs before each step of a function call, and sees its vector arguments. An error ends the query.
type hook func([]promql.Vector) error

// hooks maps the address of a call's first argument to its hook. It is global because Prometheus' table of functions is,
// and a function receives nothing else that identifies its query.
var hooks sync.Map

// probe returns its argument, so that a hook can see an intermediate result. The parser does not know it.
var probe = &parser.Function{Name: "sluice_probe", ArgTypes: []parser.ValueType{parser.ValueTypeVector}, ReturnType: parser.ValueTypeVector}

func init() {
	promql.FunctionCalls[probe.Name] = withHook(identity)
	for name, f := range parser.Functions {
		if takesRange(f) {
			promql.FunctionCalls[name] = withHook(promql.FunctionCalls[name])
		}
	}
}

func takesRange(f *parser.Function) bool { return slices.Contains(f.ArgTypes, parser.ValueTypeMatrix) }

func identity(vectors []promql.Vector, _ promql.Matrix, _ parser.Expressions, helper *promql.EvalNodeHelper) (promql.Vector, annotations.Annotations) {
	return append(helper.Out, vectors[0]...), nil
}

func withHook(call promql.FunctionCall) promql.FunctionCall {
	return func(vectors []promql.Vector, matrix promql.Matrix, args parser.Expressions, helper *promql.EvalNodeHelper) (promql.Vector, annotations.Annotations) {
		if h, ok := hooks.Load(&args[0]); ok {
			if err := h.(hook)(vectors); err != nil {
				panic(err) // the evaluator reports all errors this way, and recovers
			}
		}
		return call(vectors, matrix, args, helper)
	}
}
