package engine

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"

	"github.com/sluice-iot/sluice/shard/query/querymem"
)

// Sizes in Prometheus' evaluator.
const (
	pointBytes      = 16
	seriesBytes     = 320  // headers, copies and map entries for one series in one operation
	stepBytes       = 32   // statistics for one step of a subquery
	pointsAllocated = 5000 // most operations allocate a point per step for each series, up to this number
	numberBytesMax  = 330  // of a value that count_values writes without an exponent
	labelCopies     = 2    // operations also use label sets as map keys
)

// labelWorkMax bounds consecutive label operations, which cannot be cancelled. The unit is about one byte that is copied, or
// compared by one instruction of a regular expression.
const labelWorkMax = 1e9

var errLabelWork = errors.New("the query rewrites too many labels or makes them too long: select fewer series, or simplify label_replace and label_join")

// extent is an upper bound on the result of an operation. It uses floats because products of counts overflow integers.
type extent struct {
	series     float64
	labelBytes float64                // of all series
	labels     map[string]labelExtent // only those that the expression names; shared between extents
	held       float64                // bytes of the result
	peak       float64                // bytes while it is computed
	labelWork  float64                // since the evaluator last checked its context
}

// labelExtent bounds the values of one label in all series.
type labelExtent struct{ distinct, longest, bytes float64 }

// measure returns the extent of the series of a selector. named is sorted.
func measure(all []storage.Series, named []string) extent {
	e := extent{series: float64(len(all)), labels: map[string]labelExtent{}}
	found := make([]struct {
		labelExtent
		latest string // mostly saves the lookup in seen
	}, len(named))
	seen := map[labels.Label]bool{}
	for _, s := range all {
		set := s.Labels()
		e.labelBytes += float64(set.ByteSize())
		set.Range(func(l labels.Label) {
			i, ok := slices.BinarySearch(named, l.Name)
			if !ok {
				return
			}
			values := &found[i]
			if l.Value != values.latest && !seen[l] {
				seen[l] = true
				values.distinct++
				values.longest = max(values.longest, float64(len(l.Value)))
			}
			values.latest = l.Value
			values.bytes += float64(len(l.Value))
		})
	}
	for i := range found {
		if found[i].distinct > 0 {
			e.labels[named[i]] = found[i].labelExtent
		}
	}
	return e
}

// addValues accounts for further values of labels.
func (e *extent) addValues(more map[string]labelExtent) {
	all := make(map[string]labelExtent, len(e.labels))
	maps.Copy(all, e.labels)
	for name, l := range more {
		old := all[name]
		all[name] = labelExtent{old.distinct + l.distinct, max(old.longest, l.longest), old.bytes + l.bytes}
	}
	e.labels = all
}

// setLabel accounts for a label that all series may get.
func (e *extent) setLabel(name string, values labelExtent) {
	e.labelBytes += e.series*float64(len(name)) + values.bytes
	e.addValues(map[string]labelExtent{name: values})
}

// repeat accounts for up to n variants of each series.
func (e *extent) repeat(n float64) {
	e.series *= n
	e.labelBytes *= n
	e.labels = maps.Clone(e.labels)
	for name, l := range e.labels {
		l.bytes *= n
		e.labels[name] = l
	}
}

// estimate returns the extent of an operation. The results of its inputs stay in memory until it is complete.
func (p *plan) estimate(op *operation) (out extent, err error) {
	inputs := make([]extent, len(op.inputs))
	var held, peak float64
	for i, input := range op.inputs {
		if inputs[i], err = p.estimate(input); err != nil {
			return out, err
		}
		peak = max(peak, held+inputs[i].peak)
		held += inputs[i].held
	}
	switch op.expr.(type) {
	case *parser.StringLiteral:
		return out, nil
	case *parser.ParenExpr:
		return inputs[0], nil
	case *parser.MatrixSelector: // functions decode one series at a time
		out = inputs[0]
		out.held, out.peak = 0, 0
		return out, nil
	case *parser.SubqueryExpr:
		out = inputs[0]
		out.peak += op.steps * stepBytes
		return out, nil
	}
	out = p.result(op, inputs)
	if !rewritesLabels(op.expr) {
		out.labelWork = 0
	} else if out.labelWork += out.series*seriesBytes + out.labelBytes; out.labelWork > labelWorkMax {
		return out, errLabelWork
	}
	out.held = out.series*seriesBytes + out.labelBytes*labelCopies + p.points(op, out.series)*pointBytes
	out.peak = max(peak, held+out.held)
	if out.peak > float64(p.source.memory.Limit()) { // also keeps all numbers finite
		return out, &querymem.LimitError{Bytes: p.source.memory.Limit()}
	}
	return out, nil
}

func rewritesLabels(node parser.Node) bool {
	if call, ok := node.(*parser.Call); ok {
		return call.Func.Name == "label_replace" || call.Func.Name == "label_join"
	}
	_, ok := node.(*parser.UnaryExpr)
	return ok
}

// points returns the number of points for which an operation allocates memory.
func (p *plan) points(op *operation, series float64) float64 {
	counted := min(series*op.steps, float64(p.source.limits.EngineSamples))
	switch n := op.expr.(type) {
	case *parser.VectorSelector:
		if n.Smoothed { // the sample limit does not apply
			return series * op.steps
		}
		return counted
	case *parser.Call:
		if takesRange(n.Func) || rewritesLabels(n) {
			return counted
		}
	}
	return max(counted, series*min(op.steps, pointsAllocated))
}

// result returns the series and labels of an operation.
func (p *plan) result(op *operation, inputs []extent) extent {
	switch n := op.expr.(type) {
	case *parser.VectorSelector:
		return op.selected
	case *parser.AggregateExpr:
		return aggregated(op, n, inputs[0])
	case *parser.BinaryExpr:
		return joined(op, n, inputs[0], inputs[1])
	case *parser.Call:
		return called(op, n, inputs)
	case *parser.NumberLiteral:
		return extent{series: 1}
	}
	return inputs[0]
}

func aggregated(op *operation, n *parser.AggregateExpr, in extent) extent {
	groups, groupBytes := in.series, in.labelBytes
	if !n.Without {
		groups, groupBytes = 1, 0
		for _, name := range n.Grouping {
			groups = min(in.series, groups*(in.labels[name].distinct+1))
			groupBytes += float64(len(name)) + in.labels[name].longest
		}
	}
	switch n.Op {
	case parser.TOPK, parser.BOTTOMK, parser.LIMITK, parser.LIMIT_RATIO:
		return in
	case parser.COUNT_VALUES:
		if groups = in.series; op.steps > 1 {
			groups = op.observed
			in.repeat(min(groups, op.steps))
		}
	}
	in.series = groups
	in.labelBytes = min(in.labelBytes, groups*groupBytes)
	if n.Op == parser.COUNT_VALUES {
		in.setLabel(literal(n.Param), labelExtent{groups, numberBytesMax, groups * numberBytesMax})
	}
	return in
}

func joined(op *operation, n *parser.BinaryExpr, left, right extent) extent {
	m := n.VectorMatching
	switch {
	case m == nil && left.labels == nil && right.labels != nil: // a scalar has no labels
		return right
	case m == nil, n.Op == parser.LAND, n.Op == parser.LUNLESS:
		return left
	case n.Op == parser.LOR:
		left.series += right.series
		left.labelBytes += right.labelBytes
		left.addValues(right.labels)
		return left
	case m.Card == parser.CardOneToOne:
		return left
	case m.Card == parser.CardOneToMany:
		left, right = right, left
	}
	left.repeat(op.observed)
	left.labelBytes += left.series * right.labelBytes / max(right.series, 1) // the evaluator caches the labels of each pair
	for _, name := range m.Include {
		if values, ok := right.labels[name]; ok {
			values.bytes = left.series * values.longest
			left.setLabel(name, values)
		}
	}
	return left
}

func called(op *operation, n *parser.Call, inputs []extent) extent {
	switch n.Func.Name {
	case "label_replace":
		return labelReplaced(op, n, inputs[0])
	case "label_join":
		return labelJoined(n, inputs[0])
	case "absent", "absent_over_time":
		return absence(op.inputs[0])
	}
	i := slices.IndexFunc(n.Func.ArgTypes, func(t parser.ValueType) bool { return t == parser.ValueTypeVector || t == parser.ValueTypeMatrix })
	if i < 0 || i >= len(inputs) || n.Func.ReturnType == parser.ValueTypeScalar {
		return extent{series: 1}
	}
	return inputs[i]
}

// absence is the result of absent, which takes its labels from the matchers of a selector.
func absence(input *operation) extent {
	for len(input.inputs) == 1 {
		input = input.inputs[0]
	}
	out := extent{series: 1, labels: map[string]labelExtent{}}
	if selector, ok := input.expr.(*parser.VectorSelector); ok {
		for _, m := range selector.LabelMatchers {
			size := max(out.labels[m.Name].longest, float64(len(m.Value)))
			out.labels[m.Name] = labelExtent{1, size, size}
			out.labelBytes += float64(len(m.Name)) + size
		}
	}
	return out
}

func labelReplaced(op *operation, n *parser.Call, in extent) extent {
	name, replacement := literal(n.Args[1]), literal(n.Args[2])
	source := in.labels[literal(n.Args[3])]
	fixed, copies := float64(len(replacement)), float64(strings.Count(replacement, "$"))
	values := labelExtent{source.distinct + 1, fixed + copies*source.longest, in.series*fixed + copies*source.bytes}
	if name == literal(n.Args[3]) && copies > 0 { // the new values replace the old ones
		values.bytes -= source.bytes
	}
	in.labelWork += (in.series + source.bytes) * op.pattern
	in.setLabel(name, values)
	return in
}

func labelJoined(n *parser.Call, in extent) extent {
	separator := float64(len(literal(n.Args[2])))
	values := labelExtent{distinct: 1}
	for _, arg := range n.Args[3:] {
		source := in.labels[literal(arg)]
		values.distinct = min(in.series, values.distinct*(source.distinct+1))
		values.longest += separator + source.longest
		values.bytes += in.series*separator + source.bytes
		in.labelWork += in.labelBytes // of the search for the label
	}
	in.setLabel(literal(n.Args[1]), values)
	return in
}
