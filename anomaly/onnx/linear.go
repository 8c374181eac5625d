package onnx

import "slices"

// dot returns Σ a[i]·b[i·stride]. In single precision it rounds as a sequence of fused multiply-adds does.
func dot(typ elementType, a, b []float64, stride int) (total float64) {
	if typ == typeFloat {
		for i, x := range a {
			total = single(total + float64(x*b[i*stride]))
		}
		return total
	}
	for i, x := range a {
		total += float64(x * b[i*stride])
	}
	return total
}

// product multiplies the rows of a by the matrix b, or by its transpose.
func (e *evaluation) product(a, b *tensor, transposed bool) *tensor {
	if len(a.shape) == 0 || len(b.shape) != 2 {
		fail("cannot multiply shapes %v and %v", a.shape, b.shape)
	}
	axis := len(a.shape) - 1
	rows, inner, columns, step, stride := size(a.shape[:axis]), b.shape[0], b.shape[1], 1, b.shape[1]
	if transposed {
		inner, columns, step, stride = columns, inner, columns, 1
	}
	if a.shape[axis] != inner {
		fail("the input has %d columns, expected %d", a.shape[axis], inner)
	}
	y := e.tensor(a.typ, replaced(a.shape, axis, columns)...)
	if inner == 0 || columns == 0 {
		return y
	}
	for i := range rows {
		e.spend(columns, inner)
		for j := range columns {
			y.data[i*columns+j] = dot(a.typ, a.data[i*inner:(i+1)*inner], b.data[j*step:], stride)
		}
	}
	return y
}

func matMul(e *evaluation, in []*tensor) []*tensor {
	a, b := in[0], in[1]
	if len(b.shape) == 1 {
		y := e.product(a, b.reshaped([]int{len(b.data), 1}), false)
		return one(y.reshaped(y.shape[:len(y.shape)-1]))
	}
	return one(e.product(a, b, false))
}

func compileGemm(n *node) kernel {
	alpha, beta := n.number("alpha", 1), n.number("beta", 1)
	transposeA, transposeB := n.integer("transA", 0) != 0, n.integer("transB", 0) != 0
	return func(e *evaluation, in []*tensor) []*tensor {
		a, c := in[0], &tensor{data: []float64{0}}
		if transposeA {
			a = e.transpose(a, nil)
		}
		if len(in) > 2 && in[2] != nil {
			c = in[2]
		}
		return one(e.combine(a.typ, e.product(a, in[1], transposeB), c, func(x, y float64) float64 { return float64(alpha*x) + float64(beta*y) }))
	}
}

// features returns x as a matrix in single precision.
func (e *evaluation) features(x *tensor) *tensor {
	rows, columns := x.matrix()
	if x.typ != typeFloat {
		x = e.apply(typeFloat, x, single)
	}
	return x.reshaped([]int{rows, columns})
}

// rowsOf splits an attribute into rows of equal length.
func (n *node) rowsOf(name string, rows int) *tensor {
	t := n.required(name)
	if rows < 1 || len(t.data)%rows != 0 {
		fail("attribute %s has %d values for %d rows", name, len(t.data), rows)
	}
	return t.reshaped([]int{rows, len(t.data) / rows})
}

// compileAffine returns the function x·coefficientsᵀ + intercepts.
func compileAffine(n *node, targets int) func(*evaluation, *tensor) *tensor {
	coefficients := n.rowsOf("coefficients", targets)
	intercepts := &tensor{shape: []int{targets}, data: n.listOrZeros("intercepts", targets)}
	return func(e *evaluation, x *tensor) *tensor {
		return e.combine(typeFloat, e.product(e.features(x), coefficients, true), intercepts, add)
	}
}

func compileLinearRegressor(n *node) kernel {
	affine, transform := compileAffine(n, n.count("targets", 1)), compileTransform(n)
	return func(e *evaluation, in []*tensor) []*tensor { return one(transform(affine(e, in[0]))) }
}

func compileLinearClassifier(n *node) kernel {
	classes, targets := requireClasses(n), len(n.required("intercepts").data)
	if targets != len(classes.data) && (targets != 1 || len(classes.data) != 2) {
		fail("%d intercepts for %d classes", targets, len(classes.data))
	}
	if targets == 1 && n.text("post_transform", "NONE") != "NONE" {
		fail("post_transform requires coefficients for each class")
	}
	affine, transform := compileAffine(n, targets), compileTransform(n)
	return func(e *evaluation, in []*tensor) []*tensor {
		scores := affine(e, in[0])
		if targets == 1 {
			labels := e.labels(classes, scores, func(v []float64) int { return int(truth(v[0] > 0)) })
			opposite := e.apply(typeFloat, scores, func(x float64) float64 { return 1 - x })
			return []*tensor{labels, e.concat([]*tensor{opposite, scores}, 1)}
		}
		labels := e.labels(classes, scores, argMax)
		return []*tensor{labels, transform(scores)}
	}
}

// eachRow calls f with each row of a matrix that has columns.
func eachRow(x *tensor, f func(i int, row []float64)) {
	i := 0
	for row := range slices.Chunk(x.data, max(x.shape[1], 1)) {
		f(i, row)
		i++
	}
}
