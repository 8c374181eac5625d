package engine

import (
	"cmp"
	"slices"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/shard/query/promql/partial"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
)

// operands returns the places of the operands of an expression. A range selector has none.
func operands(expr parser.Expr) (places []*parser.Expr) {
	switch n := expr.(type) {
	case *parser.AggregateExpr:
		if places = append(places, &n.Expr); n.Param != nil {
			places = append(places, &n.Param)
		}
	case *parser.BinaryExpr:
		places = append(places, &n.LHS, &n.RHS)
	case *parser.Call:
		for i := range n.Args {
			places = append(places, &n.Args[i])
		}
	case *parser.ParenExpr:
		places = append(places, &n.Expr)
	case *parser.StepInvariantExpr:
		places = append(places, &n.Expr)
	case *parser.SubqueryExpr:
		places = append(places, &n.Expr)
	case *parser.UnaryExpr:
		places = append(places, &n.Expr)
	}
	return places
}

// clone copies a preprocessed expression, because an evaluation modifies it. The copy shares the matchers, which identify
// its selectors. It has only the values of computed durations, which can depend on the period of the query.
func clone(expr parser.Expr) parser.Expr {
	switch n := expr.(type) {
	case *parser.AggregateExpr:
		expr = new(*n)
	case *parser.BinaryExpr:
		expr = new(*n)
	case *parser.Call:
		expr = &parser.Call{Func: n.Func, Args: slices.Clone(n.Args), PosRange: n.PosRange}
	case *parser.MatrixSelector:
		expr = &parser.MatrixSelector{VectorSelector: clone(n.VectorSelector), Range: n.Range, EndPos: n.EndPos}
	case *parser.ParenExpr:
		expr = new(*n)
	case *parser.StepInvariantExpr:
		expr = new(*n)
	case *parser.SubqueryExpr:
		c := *n
		c.RangeExpr, c.StepExpr, c.OriginalOffsetExpr = nil, nil, nil
		expr = &c
	case *parser.UnaryExpr:
		expr = new(*n)
	case *parser.VectorSelector:
		c := *n
		c.OriginalOffsetExpr = nil
		expr = &c
	case *parser.NumberLiteral:
		expr = &parser.NumberLiteral{Val: n.Val, PosRange: n.PosRange} // a duration would be rounded when it is printed
	}
	for _, place := range operands(expr) {
		*place = clone(*place)
	}
	return expr
}

// unwrap removes the outer parentheses.
func unwrap(expr parser.Expr) parser.Expr {
	if n, ok := expr.(*parser.ParenExpr); ok {
		return unwrap(n.Expr)
	}
	return expr
}

// literal returns the value of a string argument.
func literal(arg parser.Expr) string { return unwrap(arg).(*parser.StringLiteral).Val }

func newCall(name string, args ...parser.Expr) *parser.Call {
	return &parser.Call{Func: parser.Functions[name], Args: args}
}

// selectorOf returns the selector that an expression is, or nil.
func selectorOf(expr parser.Expr) *parser.VectorSelector {
	if n, ok := expr.(*parser.MatrixSelector); ok {
		expr = n.VectorSelector
	}
	selector, _ := expr.(*parser.VectorSelector)
	return selector
}

// contains reports whether any part of an expression satisfies a condition.
func contains(expr parser.Expr, condition func(parser.Expr) bool) bool {
	return condition(expr) || slices.ContainsFunc(operands(expr), func(place *parser.Expr) bool { return contains(*place, condition) })
}

// namedLabels returns the sorted labels that an expression mentions.
func namedLabels(expr parser.Expr) (named []string) {
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.VectorSelector:
			for _, m := range n.LabelMatchers {
				named = append(named, m.Name)
			}
		case *parser.AggregateExpr:
			named = append(named, n.Grouping...)
		case *parser.BinaryExpr:
			if m := n.VectorMatching; m != nil {
				named = append(append(named, m.MatchingLabels...), m.Include...)
			}
		case *parser.StringLiteral: // an argument of label_replace or label_join
			named = append(named, n.Val)
		}
		return nil
	})
	slices.Sort(named)
	return slices.Compact(named)
}

// operandGrid returns the times at which Prometheus evaluates the operands of an expression.
func operandGrid(expr parser.Expr, g partial.Grid) partial.Grid {
	switch n := expr.(type) {
	case *parser.StepInvariantExpr:
		g.End = min(g.Start, g.End)
	case *parser.SubqueryExpr:
		if g.Steps() == 0 {
			break
		}
		g = shift(g, n.Timestamp, n.OriginalOffset.Milliseconds())
		g.Step = max(1, cmp.Or(n.Step, subqueryStep).Milliseconds())
		g.Start = floorTo(g.Start-n.Range.Milliseconds(), g.Step) + g.Step
		g.End = floorTo(g.End, g.Step)
	}
	return g
}

func floorTo(t, step int64) int64 { return t - (t%step+step)%step }

// shift applies the modifiers @ and offset.
func shift(g partial.Grid, at *int64, offset int64) partial.Grid {
	if at != nil {
		g.Start, g.End = *at, *at
	}
	return partial.Grid{Start: g.Start - offset, End: g.End - offset, Step: g.Step}
}

// selectorsOf describes the samples that the selectors of an expression can see. It also returns the most steps of any operand.
// A look-back of 0 is adaptive.
func selectorsOf(expr parser.Expr, g partial.Grid, lookback int64) (list []pushdown.Selector, steps int) {
	var visit func(parser.Expr, partial.Grid, string)
	visit = func(expr parser.Expr, g partial.Grid, function string) {
		steps = max(steps, g.Steps())
		if selector := selectorOf(expr); selector != nil && g.Steps() > 0 && !isPlaceholder(selector) {
			list = append(list, describeSelector(expr, g, function, lookback))
		}
		if call, ok := expr.(*parser.Call); ok {
			function = call.Func.Name
		}
		for _, place := range operands(expr) {
			visit(*place, operandGrid(expr, g), function)
		}
	}
	visit(expr, g, "")
	return list, steps
}

func describeSelector(expr parser.Expr, g partial.Grid, function string, lookback int64) pushdown.Selector {
	n := selectorOf(expr)
	g = shift(g, n.Timestamp, n.OriginalOffset.Milliseconds())
	s := pushdown.Selector{Matchers: n.LabelMatchers, Step: g.Step}
	matrix, ranged := expr.(*parser.MatrixSelector)
	if ranged {
		s.Function, s.Range = function, matrix.Range.Milliseconds()
	} else {
		s.InCounterFunction = pushdown.IsCounterFunction(function)
	}
	longest := cmp.Or(lookback, pushdown.LookbackMax)
	switch {
	case n.Anchored || n.Smoothed:
		s.Window = pushdown.Window{From: g.Start - s.Range, To: g.End, Lookback: longest, Lookahead: n.Smoothed}
	case ranged:
		s.Window = pushdown.Window{From: g.Start - s.Range + 1, To: g.End}
	default:
		s.Window = pushdown.Window{From: g.Start, To: g.End, Step: g.Step, Lookback: longest, Adaptive: lookback == 0}
	}
	return s
}
