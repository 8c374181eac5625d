package onnx

import (
	"math"
	"slices"
)

// An elementType is a TensorProto.DataType.
type elementType int

const (
	typeFloat  elementType = 1
	typeUint8  elementType = 2
	typeInt8   elementType = 3
	typeInt32  elementType = 6
	typeInt64  elementType = 7
	typeString elementType = 8
	typeBool   elementType = 9
	typeDouble elementType = 11
)

func (t elementType) check() elementType {
	switch t {
	case typeFloat, typeUint8, typeInt8, typeInt32, typeInt64, typeString, typeBool, typeDouble:
	default:
		fail("unsupported element type %d; use float, double or int64", int(t))
	}
	return t
}

// round returns the value that the type stores for x. Integers do not wrap around.
func (t elementType) round(x float64) float64 {
	switch t {
	case typeFloat:
		return single(x)
	case typeDouble:
		return x
	case typeBool:
		return truth(x != 0)
	}
	return math.Trunc(x)
}

// accumulator returns the type in which the operators of ai.onnx.ml compute on an input of type t.
func (t elementType) accumulator() elementType {
	if t == typeDouble {
		return typeDouble
	}
	return typeFloat
}

func single(x float64) float64 { return float64(float32(x)) }

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// integer converts an index or a size. The bounds keep products of two integers from overflowing.
func integer(x float64) int {
	if math.IsNaN(x) {
		fail("an index or size is NaN")
	}
	return int(max(math.MinInt32, min(x, math.MaxInt32)))
}

// A tensor is immutable once its operator has returned, so tensors may share shape and data.
type tensor struct {
	typ   elementType
	shape []int
	data  []float64 // row-major
	keys  *tensor   // the classes of the columns, if this is the result of ZipMap
}

// size returns the number of elements of a shape. It also bounds the shape without its zeros, so a loop over some of the
// dimensions of an empty tensor ends.
func size(shape []int) int {
	if len(shape) > rankMax {
		fail("a tensor has %d dimensions; the limit is %d", len(shape), rankMax)
	}
	n := 1
	for _, d := range shape {
		if d < 0 {
			fail("invalid shape %v", shape)
		}
		if d > constantsMax || n*d > constantsMax {
			fail("a tensor of shape %v exceeds the limit of %d values", shape, constantsMax)
		}
		n *= max(d, 1)
	}
	if slices.Contains(shape, 0) {
		return 0
	}
	return n
}

// reshaped returns the same elements in another shape.
func (t *tensor) reshaped(shape []int) *tensor {
	if size(shape) != len(t.data) {
		fail("cannot reshape %v to %v", t.shape, shape)
	}
	return &tensor{typ: t.typ, shape: shape, data: t.data}
}

// axis resolves an axis that may count from the end.
func (t *tensor) axis(a int) int { return position(a, len(t.shape), "axis") }

// position resolves an index that may count from the end.
func position(i, n int, what string) int {
	if i < -n || i >= n {
		fail("%s %d is out of range for length %d", what, i, n)
	}
	if i < 0 {
		return i + n
	}
	return i
}

// around returns the number of elements before, along and after an axis.
func (t *tensor) around(axis int) (outer, length, inner int) {
	return size(t.shape[:axis]), t.shape[axis], size(t.shape[axis+1:])
}

// matrix interprets t as rows of features. A vector is one row.
func (t *tensor) matrix() (rows, columns int) {
	switch len(t.shape) {
	case 1:
		return 1, t.shape[0]
	case 2:
	default:
		fail("the input has shape %v, expected rows of features", t.shape)
	}
	return t.shape[0], t.shape[1]
}

// integers returns a list of axes or sizes. It is nil for an omitted input.
func (t *tensor) integers() []int {
	if t == nil {
		return nil
	}
	if len(t.data) > rankMax {
		fail("a tensor has %d dimensions; the limit is %d", len(t.data), rankMax)
	}
	list := make([]int, len(t.data))
	for i, x := range t.data {
		list[i] = integer(x)
	}
	return list
}

func (t *tensor) scalar() float64 {
	if len(t.data) != 1 {
		fail("expected one value, found %d", len(t.data))
	}
	return t.data[0]
}

// strides returns the distance between neighbours along each axis.
func strides(shape []int) []int {
	s := make([]int, len(shape))
	for i, n := len(shape)-1, 1; i >= 0; i-- {
		s[i] = n
		n *= shape[i]
	}
	return s
}

// replaced returns shape with the given dimensions in place of an axis.
func replaced(shape []int, axis int, dimensions ...int) []int {
	return slices.Concat(shape[:axis], dimensions, shape[axis+1:])
}
