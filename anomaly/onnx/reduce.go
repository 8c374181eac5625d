package onnx

import (
	"math"
	"slices"
)

func fold(v []float64, result float64, f func(x, y float64) float64) float64 {
	for _, x := range v {
		result = f(result, x)
	}
	return result
}

func sumOf(v []float64, f func(float64) float64) (total float64) {
	for _, x := range v {
		total += f(x)
	}
	return total
}

func sum(v []float64) float64     { return fold(v, 0, add) }
func maximum(v []float64) float64 { return fold(v, math.Inf(-1), math.Max) }

func normL1(v []float64) float64 { return sumOf(v, math.Abs) }
func normL2(v []float64) float64 { return math.Sqrt(sumOf(v, square)) }

// sumOfSquares rounds each step, because distances are computed as differences of such sums.
func sumOfSquares(typ elementType, v []float64) (total float64) {
	for _, x := range v {
		total = typ.round(total + typ.round(square(x)))
	}
	return total
}

// roundedMean rounds each step, as onnxruntime does when it averages the members of an ensemble.
func roundedMean(typ elementType, v []float64) float64 {
	return fold(v, 0, func(total, x float64) float64 { return typ.round(total + x) }) / float64(len(v))
}

func logSumExp(v []float64) float64 {
	top := maximum(v)
	if math.IsInf(top, 0) {
		return top
	}
	return top + math.Log(sumOf(v, func(x float64) float64 { return math.Exp(x - top) }))
}

// argMax returns the position of the first of the greatest values.
func argMax(v []float64) (best int) {
	for i, x := range v {
		if x > v[best] {
			best = i
		}
	}
	return best
}

// reduce replaces the elements along the given axes by one value.
func (e *evaluation) reduce(typ elementType, x *tensor, axes [rankMax]bool, keep bool, f func([]float64) float64) *tensor {
	var shape, kept, reduced []int
	for i, d := range x.shape {
		if !axes[i] {
			shape, kept = append(shape, d), append(kept, i)
			continue
		}
		if reduced = append(reduced, i); keep {
			shape = append(shape, 1)
		}
	}
	if order := slices.Concat(kept, reduced); !slices.IsSorted(order) {
		x = e.transpose(x, order)
	}
	e.spend(len(x.data))
	y, n := e.tensor(typ, shape...), size(x.shape[len(kept):])
	for i := range y.data {
		y.data[i] = typ.round(f(x.data[i*n : (i+1)*n]))
	}
	return y
}

func reduction(f func([]float64) float64) operator {
	return typedReduction(func(_ elementType, v []float64) float64 { return f(v) })
}

func typedReduction(f func(elementType, []float64) float64) operator {
	return operator{1, func(n *node) kernel {
		argument, keep, noop := n.argument("axes", 1), n.integer("keepdims", 1) != 0, n.integer("noop_with_empty_axes", 0) != 0
		return func(e *evaluation, in []*tensor) []*tensor {
			axes := argument(in).integers()
			set := axisSet(axes, len(in[0].shape))
			for i := range set {
				set[i] = set[i] || len(axes) == 0 && !noop
			}
			return one(e.reduce(in[0].typ, in[0], set, keep, func(v []float64) float64 { return f(in[0].typ, v) }))
		}
	}}
}

// argExtreme is ArgMax for direction 1 and ArgMin for -1.
func argExtreme(direction float64) operator {
	return operator{1, func(n *node) kernel {
		axis, keep, lastIndex := n.integer("axis", 0), n.integer("keepdims", 1) != 0, n.integer("select_last_index", 0) != 0
		find := func(v []float64) float64 {
			best := 0
			for i, x := range v {
				if direction*x > direction*v[best] || lastIndex && x == v[best] {
					best = i
				}
			}
			return float64(best)
		}
		return func(e *evaluation, in []*tensor) []*tensor {
			return one(e.reduce(typeInt64, in[0], axisSet([]int{axis}, len(in[0].shape)), keep, find))
		}
	}}
}

func compileSoftmax(n *node) kernel {
	// Before opset 13, Softmax covers all dimensions from its axis on.
	flat, axis := n.opset < 13, n.integer("axis", -1)
	if flat {
		axis = n.integer("axis", 1)
	}
	return func(e *evaluation, in []*tensor) []*tensor {
		x, along := in[0], axis
		if flat {
			x, along = flatten(x, axis), 1
		}
		total := e.reduce(typeDouble, x, axisSet([]int{along}, len(x.shape)), true, logSumExp)
		y := e.combine(x.typ, x, total, func(v, total float64) float64 { return math.Exp(v - total) })
		return one(y.reshaped(in[0].shape))
	}
}
