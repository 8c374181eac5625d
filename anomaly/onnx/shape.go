package onnx

import (
	"math"
	"slices"
)

// strided copies the elements of x at start + Σ index[axis]·steps[axis].
func (e *evaluation) strided(x *tensor, start int, shape, steps []int) *tensor {
	y := e.tensor(x.typ, shape...)
	var index [rankMax]int
	for i := range y.data {
		y.data[i] = x.data[start]
		for axis := len(shape) - 1; axis >= 0; axis-- {
			start += steps[axis]
			if index[axis]++; index[axis] < shape[axis] {
				break
			}
			start -= steps[axis] * shape[axis]
			index[axis] = 0
		}
	}
	return y
}

func compileConstant(n *node) kernel {
	value := n.attributes["value"].values
	if scalar := n.tensor("value_float", "value_int"); scalar != nil {
		value = scalar.reshaped(nil)
	}
	if value == nil {
		value = n.required("value", "value_floats", "value_ints", "value_strings")
	}
	return func(*evaluation, []*tensor) []*tensor { return one(value) }
}

func compileConstantOfShape(n *node) kernel {
	typ, value := typeFloat, 0.0
	if t := n.tensor("value"); t != nil {
		typ, value = t.typ, t.scalar()
	}
	return func(e *evaluation, in []*tensor) []*tensor {
		y := e.tensor(typ, in[0].integers()...)
		for i := range y.data {
			y.data[i] = value
		}
		return one(y)
	}
}

// clamp resolves a bound of a range that may count from the end.
func clamp(i, length, low, high int) int {
	if i < 0 {
		i += length
	}
	return min(max(i, low), high)
}

func compileShape(n *node) kernel {
	start, end := n.integer("start", 0), n.integer("end", math.MaxInt32)
	return func(e *evaluation, in []*tensor) []*tensor {
		rank := len(in[0].shape)
		from := clamp(start, rank, 0, rank)
		y := e.tensor(typeInt64, clamp(end, rank, from, rank)-from)
		for i := range y.data {
			y.data[i] = float64(in[0].shape[from+i])
		}
		return one(y)
	}
}

func compileReshape(n *node) kernel {
	allowZero := n.integer("allowzero", 0) != 0
	return func(_ *evaluation, in []*tensor) []*tensor {
		x, shape := in[0], in[1].integers()
		for i, d := range shape {
			if d == 0 && !allowZero && i < len(x.shape) {
				shape[i] = x.shape[i]
			}
		}
		if free := slices.Index(shape, -1); free >= 0 {
			shape[free] = 1
			shape[free] = len(x.data) / max(size(shape), 1)
		}
		return one(x.reshaped(shape))
	}
}

func compileFlatten(n *node) kernel {
	axis := n.integer("axis", 1)
	return func(_ *evaluation, in []*tensor) []*tensor { return one(flatten(in[0], axis)) }
}

func flatten(x *tensor, axis int) *tensor {
	if axis != len(x.shape) {
		axis = x.axis(axis)
	}
	return x.reshaped([]int{size(x.shape[:axis]), size(x.shape[axis:])})
}

// axisSet marks the listed axes of a tensor of the given rank.
func axisSet(axes []int, rank int) (set [rankMax]bool) {
	if rank > rankMax {
		fail("a tensor has %d dimensions; the limit is %d", rank, rankMax)
	}
	for _, a := range axes {
		a = position(a, rank, "axis")
		if set[a] {
			fail("axis %d is repeated", a)
		}
		set[a] = true
	}
	return set
}

func compileSqueeze(n *node) kernel {
	argument := n.argument("axes", 1)
	return func(_ *evaluation, in []*tensor) []*tensor {
		axes := argument(in).integers()
		removed := axisSet(axes, len(in[0].shape))
		var shape []int
		for i, d := range in[0].shape {
			if !removed[i] && (d != 1 || len(axes) > 0) {
				shape = append(shape, d)
			}
		}
		return one(in[0].reshaped(shape))
	}
}

func compileUnsqueeze(n *node) kernel {
	argument := n.argument("axes", 1)
	return func(_ *evaluation, in []*tensor) []*tensor {
		axes, shape := argument(in).integers(), slices.Clone(in[0].shape)
		for i, added := range axisSet(axes, len(shape)+len(axes)) {
			if added {
				shape = slices.Insert(shape, i, 1)
			}
		}
		return one(in[0].reshaped(shape))
	}
}

func compileTranspose(n *node) kernel {
	permutation := n.tensor("perm").integers()
	return func(e *evaluation, in []*tensor) []*tensor { return one(e.transpose(in[0], permutation)) }
}

// transpose reverses the axes if the permutation is nil.
func (e *evaluation) transpose(x *tensor, permutation []int) *tensor {
	rank, old := len(x.shape), strides(x.shape)
	if permutation != nil && len(permutation) != rank {
		fail("permutation %v does not fit shape %v", permutation, x.shape)
	}
	axisSet(permutation, rank)
	shape, steps := make([]int, rank), make([]int, rank)
	for i := range rank {
		from := rank - 1 - i
		if permutation != nil {
			from = x.axis(permutation[i])
		}
		shape[i], steps[i] = x.shape[from], old[from]
	}
	return e.strided(x, 0, shape, steps)
}

func compileSlice(n *node) kernel {
	arguments := []func([]*tensor) *tensor{n.argument("starts", 1), n.argument("ends", 2), n.argument("axes", 3), n.argument("steps", 4)}
	return func(e *evaluation, in []*tensor) []*tensor {
		x := in[0]
		starts, ends, axes, increments := arguments[0](in).integers(), arguments[1](in).integers(), arguments[2](in).integers(), arguments[3](in).integers()
		if len(ends) != len(starts) || axes != nil && len(axes) != len(starts) || increments != nil && len(increments) != len(starts) {
			fail("starts, ends, axes and steps differ in length")
		}
		axisSet(axes, len(x.shape))
		offset, shape, steps := 0, slices.Clone(x.shape), strides(x.shape)
		for i := range starts {
			axis, step := i, 1
			if axes != nil {
				axis = axes[i]
			}
			if increments != nil {
				step = increments[i]
			}
			axis = x.axis(axis)
			first, count := sliceRange(starts[i], ends[i], step, shape[axis])
			offset += first * steps[axis]
			shape[axis], steps[axis] = count, steps[axis]*step
		}
		return one(e.strided(x, offset, shape, steps))
	}
}

func sliceRange(start, end, step, length int) (first, count int) {
	switch {
	case step == 0:
		fail("the step is 0")
	case step < 0:
		first = clamp(start, length, 0, length-1)
		return first, max(0, (first-clamp(end, length, -1, length-1)-step-1)/-step)
	}
	first = clamp(start, length, 0, length)
	return first, max(0, (clamp(end, length, 0, length)-first+step-1)/step)
}

func compileConcat(n *node) kernel {
	axis := integer(n.required("axis").scalar())
	return func(e *evaluation, in []*tensor) []*tensor { return one(e.concat(in, in[0].axis(axis))) }
}

// constructSequence joins the columns of its elements. No supported operator reads a sequence, so it can only be an output.
func constructSequence(e *evaluation, in []*tensor) []*tensor {
	return one(e.concat(in, in[0].axis(-1)))
}

func (e *evaluation) concat(in []*tensor, axis int) *tensor {
	first, total := in[0], 0
	for _, t := range in {
		if len(t.shape) != len(first.shape) || !slices.Equal(t.shape[:axis], first.shape[:axis]) || !slices.Equal(t.shape[axis+1:], first.shape[axis+1:]) {
			fail("cannot concatenate shapes %v and %v", first.shape, t.shape)
		}
		total += t.shape[axis]
	}
	y := e.tensor(first.typ, replaced(first.shape, axis, total)...)
	outer, _, inner := y.around(axis)
	e.spend(outer, len(in))
	rest := y.data
	for i := range outer {
		for _, t := range in {
			n := t.shape[axis] * inner
			rest = rest[copy(rest, t.data[i*n:(i+1)*n]):]
		}
	}
	return y
}

func compileGather(n *node) kernel {
	axis := n.integer("axis", 0)
	return func(e *evaluation, in []*tensor) []*tensor { return one(e.gather(in[0], in[1], in[0].axis(axis))) }
}

func (e *evaluation) gather(x, indices *tensor, axis int) *tensor {
	y := e.tensor(x.typ, replaced(x.shape, axis, indices.shape...)...)
	outer, length, inner := x.around(axis)
	e.spend(outer, 1+len(indices.data))
	rest := y.data
	for i := range outer {
		for _, index := range indices.data {
			at := (i*length + position(integer(index), length, "index")) * inner
			rest = rest[copy(rest, x.data[at:at+inner]):]
		}
	}
	return y
}
