package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/shard/query/promql/partial"
)

// plan bounds the costs that Prometheus' sample limit and cancellation miss. See DESIGN.md.
type plan struct {
	source *evaluation
	size   inputSize
	root   *operation
	hooked []*parser.Expr // keys of hooks
}

// operation is a node of the expression. The plan has its own tree, because the evaluation rewrites the parser's.
type operation struct {
	expr     parser.Node
	inputs   []*operation
	steps    float64
	selected extent  // of a selector
	pattern  float64 // size of the regular expression of label_replace
	// observed is at least the number that a probe has counted so far: the series of count_values, or the
	// successive partners of one series in a join.
	observed float64
}

// grid describes the evaluation times of an operation, in milliseconds.
type grid struct{ span, step float64 }

func (g grid) steps() float64 { return math.Floor(g.span/max(g.step, 1)) + 1 }

// prepare builds the plan and installs its hooks, which close removes.
func (p *plan) prepare(ctx context.Context, expr parser.Expr, g partial.Grid) (err error) {
	p.root, err = p.build(ctx, expr, grid{float64(g.End - g.Start), float64(g.Step)})
	if err != nil {
		return err
	}
	return p.check(ctx)
}

func (p *plan) close() {
	for _, key := range p.hooked {
		hooks.Delete(key)
	}
}

// check reserves the memory that the evaluation needs, as far as it is known.
func (p *plan) check(ctx context.Context) error {
	result, err := p.estimate(p.root)
	if err != nil {
		return err
	}
	return p.source.memory.Reserve(ctx, int64(p.source.bytes)+int64(result.peak))
}

func (p *plan) build(ctx context.Context, node parser.Node, times grid) (op *operation, err error) {
	op = &operation{expr: node, steps: times.steps(), observed: 1}
	switch n := node.(type) {
	case *parser.VectorSelector:
		op.selected = measure(p.source.data[n.LabelMatchers[0]], p.source.named)
	case *parser.StepInvariantExpr:
		times.span = 0
	case *parser.SubqueryExpr:
		times, err = p.subqueryGrid(n, times)
		op.steps = times.steps()
	case *parser.Call:
		err = p.prepareCall(ctx, op, n)
	case *parser.AggregateExpr:
		if n.Op == parser.COUNT_VALUES && op.steps > 1 {
			p.observe(ctx, op, &n.Expr, countValues(n))
		}
	case *parser.BinaryExpr:
		if m := n.VectorMatching; m != nil && op.steps > 1 {
			switch m.Card {
			case parser.CardManyToOne:
				p.observe(ctx, op, &n.RHS, countPartners(m))
			case parser.CardOneToMany:
				p.observe(ctx, op, &n.LHS, countPartners(m))
			}
		}
	}
	if err != nil {
		return nil, err
	}
	for child := range parser.ChildrenIter(node) {
		input, err := p.build(ctx, child, times)
		if err != nil {
			return nil, err
		}
		op.inputs = append(op.inputs, input)
	}
	return op, nil
}

func (p *plan) subqueryGrid(n *parser.SubqueryExpr, outer grid) (grid, error) {
	inner := grid{float64(n.Range.Milliseconds()), float64(cmp.Or(n.Step, subqueryStep).Milliseconds())}
	if n.Timestamp == nil {
		inner.span += outer.span
	}
	if inner.step < 1 || inner.span < 0 {
		return inner, &InvalidError{errors.New("a subquery needs a positive range and a step of at least 1ms")}
	}
	if limit := p.source.limits.EngineSamples; inner.steps() > float64(limit) {
		return inner, fmt.Errorf("the subquery %s has %.0f steps, so it needs more than %d samples in memory: increase its step",
			n.ShortString(), inner.steps(), limit)
	}
	return inner, nil
}

func (p *plan) prepareCall(ctx context.Context, op *operation, call *parser.Call) error {
	if takesRange(call.Func) { // Prometheus checks the context only between series, and one series can take hours
		steps := 0
		p.hook(call, func([]promql.Vector) error {
			if steps++; steps%yieldSamples == 0 {
				p.source.work.Yield()
			}
			return ctx.Err()
		})
	}
	if call.Func.Name != "label_replace" {
		return nil
	}
	re, err := p.size.addPattern("(?s:" + literal(call.Args[4]) + ")")
	if err != nil {
		return &InvalidError{err}
	}
	if re.MaxCap() > capturesMax {
		return &InvalidError{fmt.Errorf("the regular expression of label_replace has more than %d capturing groups: use (?:...)", capturesMax)}
	}
	op.pattern = float64(patternSize(re))
	return nil
}

func (p *plan) hook(call *parser.Call, h hook) {
	p.hooked = append(p.hooked, &call.Args[0])
	hooks.Store(&call.Args[0], h)
}

// observe passes all samples of an input to count before op sees them, and checks the plan again as the count grows.
func (p *plan) observe(ctx context.Context, op *operation, input *parser.Expr, count func(*promql.Sample) int) {
	const headroom = 1.25 // keeps the number of checks logarithmic
	call := &parser.Call{Func: probe, Args: parser.Expressions{*input}, PosRange: (*input).PositionRange()}
	*input = call
	p.hook(call, func(vectors []promql.Vector) error {
		most := 0
		for i := range vectors[0] {
			most = max(most, count(&vectors[0][i]))
		}
		if float64(most) <= op.observed {
			return nil
		}
		op.observed = math.Floor(headroom * float64(most))
		return p.check(ctx)
	})
}

// countValues returns a counter of the series that count_values creates.
func countValues(n *parser.AggregateExpr) func(*promql.Sample) int {
	group := groupHash(n.Grouping, !n.Without)
	seen := map[[2]uint64]struct{}{}
	return func(s *promql.Sample) int {
		seen[[2]uint64{group(s.Metric), math.Float64bits(s.F)}] = struct{}{}
		return len(seen)
	}
}

// countPartners returns a counter of the series that have had the same matching labels as a sample.
func countPartners(m *parser.VectorMatching) func(*promql.Sample) int {
	group := groupHash(m.MatchingLabels, m.On)
	seen := map[uint64]bool{}
	partners := map[uint64]int{}
	return func(s *promql.Sample) int {
		id := s.Metric.Hash()
		if seen[id] {
			return 0
		}
		seen[id] = true
		key := group(s.Metric)
		partners[key]++
		return partners[key]
	}
}

// groupHash returns a hash function of only the named labels, or of all others.
func groupHash(names []string, only bool) func(labels.Labels) uint64 {
	names = slices.Sorted(slices.Values(names))
	var buf []byte
	return func(set labels.Labels) (hash uint64) {
		if only {
			hash, buf = set.HashForLabels(buf, names...)
		} else {
			hash, buf = set.HashWithoutLabels(buf, names...)
		}
		return hash
	}
}
