package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/shard/query/promql/partial"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
)

// scope tells where an expression can be evaluated.
type scope int

const (
	// constant expressions have no selector.
	constant scope = iota
	// central expressions depend only on results that the answering node has.
	central
	// local expressions can be evaluated device by device: each series of the result has the ID of the only device whose
	// readings it depends on.
	local
)

// broadcastBytesMax bounds a vector that is sent to the shards, where each batch of devices is joined with it.
const broadcastBytesMax = 4 << 20

// splitter evaluates an expression from the inside out. It has the shards evaluate the largest local parts, and replaces
// them by placeholders. See DESIGN.md.
type splitter struct {
	*evaluation
	cluster Cluster
	shards  uint32
	root    parser.Expr
	results map[string]promql.Matrix // by the name of a placeholder
}

// split returns the result of a local expression, and otherwise the expression that remains to be evaluated.
func (s *splitter) split(ctx context.Context, expr parser.Expr, g partial.Grid) (_ promql.Matrix, rest parser.Expr, _ error) {
	expr = clone(expr)
	s.root = unwrap(expr)
	where, err := s.resolve(ctx, &expr, g)
	if err != nil || where != local {
		s.bind(expr, s.results)
		return nil, expr, err
	}
	matrix, err := s.fetch(ctx, expr, nil, g)
	return matrix, nil, err
}

// resolve rewrites an expression until it has a single scope.
func (s *splitter) resolve(ctx context.Context, place *parser.Expr, g partial.Grid) (where scope, err error) {
	if selector := selectorOf(*place); selector != nil {
		if isPlaceholder(selector) {
			return where, &InvalidError{errors.New("a metric name cannot begin with a control character")}
		}
		return local, nil
	}
	where = constant
	places := operands(*place)
	scopes := make([]scope, len(places))
	for i, operand := range places {
		if scopes[i], err = s.resolve(ctx, operand, operandGrid(*place, g)); err != nil {
			return where, err
		}
		where = max(where, scopes[i])
	}
	if where != local {
		return where, nil
	}
	for i, operand := range places {
		if scopes[i] == central && (*operand).Type() == parser.ValueTypeScalar {
			if _, err := s.materialize(ctx, operand, central, g); err != nil {
				return where, err
			}
		}
	}
	switch n := (*place).(type) {
	case *parser.AggregateExpr:
		return s.resolveAggregation(ctx, place, n, g)
	case *parser.BinaryExpr:
		return s.resolveJoin(ctx, n, scopes, g)
	case *parser.Call:
		return s.resolveCall(ctx, place, n, g)
	}
	return local, nil
}

// keepsDevice reports whether the list of by or on (only is true), or of without or ignoring, keeps devices apart.
func keepsDevice(names []string, only bool) bool {
	return slices.Contains(names, pushdown.DeviceLabel) == only
}

func selectsSeries(op parser.ItemType) bool {
	return op == parser.TOPK || op == parser.BOTTOMK || op == parser.LIMITK || op == parser.LIMIT_RATIO
}

// isLocal reports whether the aggregation of a local operand is local.
func (s *splitter) isLocal(n *parser.AggregateExpr) bool {
	switch {
	case n.Op == parser.LIMIT_RATIO:
		return true
	case n.Op == parser.COUNT_VALUES && literal(n.Param) == pushdown.DeviceLabel:
		return false
	case selectsSeries(n.Op) && n == s.root: // the response is ordered by value
		return false
	}
	return keepsDevice(n.Grouping, !n.Without)
}

func (s *splitter) resolveAggregation(ctx context.Context, place *parser.Expr, n *parser.AggregateExpr, g partial.Grid) (scope, error) {
	if s.isLocal(n) {
		return local, nil
	}
	pushed := *n
	if n.Param != nil && n.Op != parser.COUNT_VALUES {
		values, err := s.compute(ctx, n.Param, g)
		if err != nil {
			return central, err
		}
		value, fixed := fixedValue(values)
		if !fixed || !partial.Supports(n.Op, value) {
			_, err = s.materialize(ctx, &n.Expr, local, g)
			return central, err
		}
		pushed.Param = &parser.NumberLiteral{Val: value}
	}
	matrix, err := s.fetch(ctx, &pushed, &pushed, g)
	if selectsSeries(n.Op) && g.Steps() == 1 { // Prometheus orders the candidates
		place = &n.Expr
	}
	*place = newCall("last_over_time", s.placeholder(matrix))
	return central, err
}

// fixedValue returns the value of a scalar that is the same at all steps.
func fixedValue(scalar promql.Matrix) (value float64, fixed bool) {
	if len(scalar) == 0 {
		return 0, false
	}
	value = scalar[0].Floats[0].F
	return value, !slices.ContainsFunc(scalar[0].Floats, func(p promql.FPoint) bool { return p.F != value })
}

func (s *splitter) resolveJoin(ctx context.Context, n *parser.BinaryExpr, scopes []scope, g partial.Grid) (scope, error) {
	m := n.VectorMatching
	if n.LHS.Type() == parser.ValueTypeScalar || n.RHS.Type() == parser.ValueTypeScalar {
		return local, nil
	}
	sameDevice := keepsDevice(m.MatchingLabels, m.On)
	if sameDevice && scopes[0] == local && scopes[1] == local {
		return local, nil
	}
	many, one := 0, 1 // the result has the labels of the former
	if m.Card == parser.CardOneToMany {
		many, one = one, many
	}
	keepsID := n.Op != parser.LOR && (sameDevice || m.Card != parser.CardOneToOne) && !slices.Contains(m.Include, pushdown.DeviceLabel)
	partners, err := s.materialize(ctx, operands(n)[one], scopes[one], g)
	if err != nil || scopes[many] != local {
		return central, err
	}
	if keepsID && bytesOf(partners)+s.inputBytes(*operands(n)[many]) <= broadcastBytesMax {
		return local, nil
	}
	_, err = s.materialize(ctx, operands(n)[many], local, g)
	return central, err
}

// inputBytes returns the size of the results that a local expression refers to.
func (s *splitter) inputBytes(expr parser.Expr) (bytes int) {
	for _, name := range placeholdersOf(expr) {
		bytes += bytesOf(s.results[name.Value])
	}
	return bytes
}

func (s *splitter) resolveCall(ctx context.Context, place *parser.Expr, n *parser.Call, g partial.Grid) (scope, error) {
	switch n.Func.Name {
	case "absent":
		return central, s.resolveAbsence(ctx, place, n, n.Args[0], g)
	case "absent_over_time":
		return central, s.resolveAbsence(ctx, place, n, newCall("last_over_time", n.Args[0]), g)
	case "label_replace", "label_join":
		if literal(n.Args[1]) != pushdown.DeviceLabel {
			return local, nil
		}
	case "scalar", "sort", "sort_desc":
	default:
		return local, nil
	}
	_, err := s.materialize(ctx, &n.Args[0], local, g)
	return central, err
}

// resolveAbsence asks the shards only for the steps at which any series is present.
func (s *splitter) resolveAbsence(ctx context.Context, place *parser.Expr, n *parser.Call, present parser.Expr, g partial.Grid) error {
	group := &parser.AggregateExpr{Op: parser.GROUP, Expr: present}
	matrix, err := s.fetch(ctx, group, group, g)
	result := s.placeholder(matrix)
	if original := selectorOf(n.Args[0]); original != nil { // its matchers become the labels of the result
		selector := selectorOf(result)
		selector.LabelMatchers = append(selector.LabelMatchers, original.LabelMatchers...)
	}
	*place = newCall("absent_over_time", result)
	return err
}

// materialize evaluates a scalar or vector, and replaces it by a placeholder.
func (s *splitter) materialize(ctx context.Context, place *parser.Expr, where scope, g partial.Grid) (matrix promql.Matrix, err error) {
	original := *place
	if where == local {
		matrix, err = s.fetch(ctx, original, nil, g)
	} else {
		matrix, err = s.compute(ctx, original, g)
	}
	if *place = newCall("last_over_time", s.placeholder(matrix)); original.Type() == parser.ValueTypeScalar {
		*place = newCall("scalar", *place)
	}
	return matrix, err
}

// compute evaluates an expression that is not local.
func (s *splitter) compute(ctx context.Context, expr parser.Expr, g partial.Grid) (promql.Matrix, error) {
	s.bind(expr, s.results)
	result := partial.New(nil, g)
	err := s.collect(ctx, expr, g, result)
	return result.Matrix(), err
}

func (s *splitter) placeholder(matrix promql.Matrix) *parser.MatrixSelector {
	result := newPlaceholder(len(s.results))
	s.results[selectorOf(result).LabelMatchers[0].Value] = matrix
	s.bytes += bytesOf(matrix)
	return result
}
