package onnx

import (
	"math"
	"slices"
)

func add(x, y float64) float64      { return x + y }
func multiply(x, y float64) float64 { return x * y }
func square(x float64) float64      { return float64(x * x) }
func sigmoid(x float64) float64     { return 1 / (1 + math.Exp(-x)) }

func sign(x float64) float64 {
	if x == 0 || math.IsNaN(x) {
		return x
	}
	return math.Copysign(1, x)
}

// apply maps the elements of x to a tensor of the given type.
func (e *evaluation) apply(typ elementType, x *tensor, f func(float64) float64) *tensor {
	y := e.tensor(typ, x.shape...)
	for i, v := range x.data {
		y.data[i] = typ.round(f(v))
	}
	return y
}

// combine maps pairs of elements, with broadcasting.
func (e *evaluation) combine(typ elementType, a, b *tensor, f func(x, y float64) float64) *tensor {
	shape := broadcastShape(a.shape, b.shape)
	if len(b.data) == 1 && len(a.shape) == len(shape) {
		y := b.data[0]
		return e.apply(typ, a, func(x float64) float64 { return f(x, y) })
	}
	x, y, z := e.broadcast(a, shape), e.broadcast(b, shape), e.tensor(typ, shape...)
	for i := range z.data {
		z.data[i] = typ.round(f(x[i], y[i]))
	}
	return z
}

func broadcastShape(a, b []int) []int {
	if slices.Equal(a, b) {
		return a
	}
	if len(a) < len(b) {
		a, b = b, a
	}
	shape := slices.Clone(a)
	for i, d := range b {
		switch at := len(a) - len(b) + i; {
		case shape[at] == 1:
			shape[at] = d
		case d != 1 && d != shape[at]:
			fail("cannot broadcast shapes %v and %v", a, b)
		}
	}
	return shape
}

// broadcast returns the elements of x repeated to fill a shape that broadcastShape has returned.
func (e *evaluation) broadcast(x *tensor, shape []int) []float64 {
	if size(shape) == len(x.data) {
		return x.data
	}
	steps := make([]int, len(shape))
	for i, stride := range strides(x.shape) {
		if x.shape[i] != 1 {
			steps[len(shape)-len(x.shape)+i] = stride
		}
	}
	return e.strided(x, 0, shape, steps).data
}

func unary(f func(float64) float64) operator {
	return operator{1, plain(func(e *evaluation, in []*tensor) []*tensor { return one(e.apply(in[0].typ, in[0], f)) })}
}

func arithmetic(inputs int, f func(x, y float64) float64) operator {
	return operator{inputs, plain(func(e *evaluation, in []*tensor) []*tensor {
		if inputs != variadic {
			in = in[:inputs]
		}
		return one(e.combineAll(in, f))
	})}
}

func (e *evaluation) combineAll(in []*tensor, f func(x, y float64) float64) *tensor {
	result := in[0]
	for _, t := range in[1:] {
		result = e.combine(result.typ, result, t, f)
	}
	return result
}

func mean(e *evaluation, in []*tensor) []*tensor {
	return one(e.apply(in[0].typ, e.combineAll(in, add), func(x float64) float64 { return x / float64(len(in)) }))
}

func comparison(f func(x, y float64) bool) operator {
	return operator{2, plain(func(e *evaluation, in []*tensor) []*tensor {
		return one(e.combine(typeBool, in[0], in[1], func(x, y float64) float64 { return truth(f(x, y)) }))
	})}
}

func isNaN(e *evaluation, in []*tensor) []*tensor {
	return one(e.apply(typeBool, in[0], func(x float64) float64 { return truth(math.IsNaN(x)) }))
}

func where(e *evaluation, in []*tensor) []*tensor {
	shape := broadcastShape(in[0].shape, broadcastShape(in[1].shape, in[2].shape))
	yes, no, y := e.broadcast(in[1], shape), e.broadcast(in[2], shape), e.tensor(in[1].typ, shape...)
	for i, condition := range e.broadcast(in[0], shape) {
		if y.data[i] = no[i]; condition != 0 {
			y.data[i] = yes[i]
		}
	}
	return one(y)
}

func compileCast(n *node) kernel {
	to := elementType(n.integer("to", 0)).check()
	return func(e *evaluation, in []*tensor) []*tensor {
		if in[0].typ == to {
			return one(in[0])
		}
		if in[0].typ == typeString || to == typeString {
			fail("conversions between strings and numbers are not supported")
		}
		return one(e.apply(to, in[0], func(x float64) float64 { return x }))
	}
}

func compileClip(n *node) kernel {
	lower, upper := n.argument("min", 1), n.argument("max", 2)
	return func(e *evaluation, in []*tensor) []*tensor {
		low, high := math.Inf(-1), math.Inf(1)
		if t := lower(in); t != nil {
			low = t.scalar()
		}
		if t := upper(in); t != nil {
			high = t.scalar()
		}
		return one(e.apply(in[0].typ, in[0], func(x float64) float64 { return min(max(x, low), high) }))
	}
}
