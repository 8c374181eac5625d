package onnx

import (
	"cmp"
	"math/bits"
	"slices"
)

// The operators of a weighted median, which AdaBoostRegressor takes. They work along the last axis only.

// alongLast returns x as a matrix whose rows run along the axis.
func alongLast(x *tensor, axis int) *tensor {
	if x.axis(axis) != len(x.shape)-1 {
		fail("axis %d is not supported, only the last one", axis)
	}
	rows, columns, _ := x.around(len(x.shape) - 1)
	return x.reshaped([]int{rows, columns})
}

func compileTopK(n *node) kernel {
	axis, direction := n.integer("axis", -1), 1-2*truth(n.integer("largest", 1) != 0)
	return func(e *evaluation, in []*tensor) []*tensor {
		x, k := alongLast(in[0], axis), integer(in[1].scalar())
		if k > x.shape[1] {
			fail("cannot take %d of %d values", k, x.shape[1])
		}
		shape := replaced(in[0].shape, len(in[0].shape)-1, k)
		values, indices, order := e.tensor(x.typ, shape...), e.tensor(typeInt64, shape...), e.tensor(typeInt64, x.shape[1]).data
		eachRow(x, func(i int, row []float64) {
			e.spend(len(row), bits.Len(uint(len(row))))
			for j := range order {
				order[j] = float64(j)
			}
			slices.SortFunc(order, func(a, b float64) int {
				return cmp.Or(cmp.Compare(direction*row[int(a)], direction*row[int(b)]), cmp.Compare(a, b))
			})
			for j, index := range order[:k] {
				values.data[i*k+j], indices.data[i*k+j] = row[int(index)], index
			}
		})
		return []*tensor{values, indices}
	}
}

func compileCumSum(n *node) kernel {
	if n.integer("exclusive", 0) != 0 || n.integer("reverse", 0) != 0 {
		fail("exclusive and reverse are not supported")
	}
	return func(e *evaluation, in []*tensor) []*tensor {
		y := e.tensor(in[0].typ, in[0].shape...)
		copy(y.data, in[0].data)
		eachRow(alongLast(y, integer(in[1].scalar())), func(_ int, row []float64) {
			for j := 1; j < len(row); j++ {
				row[j] = y.typ.round(row[j-1] + row[j])
			}
		})
		return one(y)
	}
}

func compileGatherElements(n *node) kernel {
	axis := n.integer("axis", 0)
	return func(e *evaluation, in []*tensor) []*tensor {
		x, indices := alongLast(in[0], axis), alongLast(in[1], axis)
		if x.shape[0] != indices.shape[0] {
			fail("indices of shape %v do not match shape %v", in[1].shape, in[0].shape)
		}
		y, columns := e.tensor(x.typ, in[1].shape...), x.shape[1]
		for i, index := range indices.data {
			y.data[i] = x.data[i/indices.shape[1]*columns+position(integer(index), columns, "index")]
		}
		return one(y)
	}
}
