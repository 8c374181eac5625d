package onnx

import "math"

// perColumn returns the parameter of element i of x, from a list with one value or one per column.
func perColumn(x *tensor, list []float64) func(i int) float64 {
	if _, columns := x.matrix(); len(list) != 1 && len(list) != columns {
		fail("the input has %d columns, expected %d", columns, len(list))
	}
	return func(i int) float64 { return list[i%len(list)] }
}

func compileScaler(n *node) kernel {
	offsets, scales := n.required("offset").data, n.required("scale").data
	return func(e *evaluation, in []*tensor) []*tensor {
		x := in[0]
		offset, scale, typ := perColumn(x, offsets), perColumn(x, scales), x.typ.accumulator()
		y := e.tensor(typeFloat, x.shape...)
		for i, v := range x.data {
			y.data[i] = single(typ.round(v-offset(i)) * scale(i))
		}
		return one(y)
	}
}

func compileImputer(n *node) kernel {
	values, missing := n.required("imputed_value_floats", "imputed_value_int64s"), n.number("replaced_value_float", 0)
	if values.typ == typeInt64 {
		missing = n.number("replaced_value_int64", 0)
	}
	return func(e *evaluation, in []*tensor) []*tensor {
		x := in[0]
		value, y := perColumn(x, values.data), e.tensor(x.typ, x.shape...)
		for i, v := range x.data {
			// An integer input cannot be NaN in ONNX, but a missing reading is NaN here.
			if y.data[i] = v; v == missing || math.IsNaN(v) && (math.IsNaN(missing) || values.typ == typeInt64) {
				y.data[i] = value(i)
			}
		}
		return one(y)
	}
}

func compileBinarizer(n *node) kernel {
	threshold := n.number("threshold", 0)
	return func(e *evaluation, in []*tensor) []*tensor {
		return one(e.apply(in[0].typ, in[0], func(x float64) float64 { return truth(x > threshold) }))
	}
}

func compileNormalizer(n *node) kernel {
	name := n.text("norm", "MAX")
	norm := map[string]func([]float64) float64{"MAX": maximum, "L1": normL1, "L2": normL2}[name]
	if norm == nil {
		fail("unsupported norm %.80q", name)
	}
	return func(e *evaluation, in []*tensor) []*tensor {
		return one(e.normalize(e.features(in[0]), 1, norm).reshaped(in[0].shape))
	}
}

func compileLpNormalization(n *node) kernel {
	axis, p := n.integer("axis", -1), n.integer("p", 2)
	norm := map[int]func([]float64) float64{1: normL1, 2: normL2}[p]
	if norm == nil {
		fail("unsupported norm %d", p)
	}
	return func(e *evaluation, in []*tensor) []*tensor { return one(e.normalize(in[0], axis, norm)) }
}

func (e *evaluation) normalize(x *tensor, axis int, norm func([]float64) float64) *tensor {
	return e.combine(x.typ, x, e.reduce(x.typ, x, axisSet([]int{axis}, len(x.shape)), true, norm), func(v, norm float64) float64 {
		if norm == 0 {
			return v
		}
		return v / norm
	})
}

func extractFeatures(e *evaluation, in []*tensor) []*tensor {
	x := in[0]
	if len(x.shape) == 1 {
		x = x.reshaped([]int{1, len(x.data)})
	}
	return one(e.gather(x, in[1].reshaped([]int{len(in[1].data)}), x.axis(-1)))
}

func compileFeatureVectorizer(n *node) kernel {
	widths := n.listOf("inputdimensions", len(n.inputs))
	return func(e *evaluation, in []*tensor) []*tensor {
		parts := make([]*tensor, len(in))
		for i, x := range in {
			if parts[i] = e.features(x); float64(parts[i].shape[1]) != widths[i] {
				fail("input %d has %d columns, expected %v", i, parts[i].shape[1], widths[i])
			}
		}
		return one(e.concat(parts, 1))
	}
}

// indexOf returns a function that finds the position of a key. NaN equals NaN.
func indexOf(keys []float64) func(key float64) (int, bool) {
	if len(keys) > namesMax {
		fail("%d keys exceed the limit of %d", len(keys), namesMax)
	}
	positions, nan := make(map[float64]int, len(keys)), -1
	for i, key := range keys {
		if math.IsNaN(key) {
			nan = i
		} else {
			positions[key] = i
		}
	}
	return func(key float64) (int, bool) {
		if math.IsNaN(key) {
			return nan, nan >= 0
		}
		i, ok := positions[key]
		return i, ok
	}
}

func compileLabelEncoder(n *node) kernel {
	keys := n.required("keys_int64s", "keys_floats", "keys_strings", "keys_tensor")
	values := n.required("values_int64s", "values_floats", "values_strings", "values_tensor")
	if len(keys.data) != len(values.data) {
		fail("%d keys for %d values", len(keys.data), len(values.data))
	}
	find, fallback := indexOf(keys.data), math.NaN()
	switch values.typ {
	case typeFloat, typeDouble:
		fallback = n.number("default_tensor", n.number("default_float", 0))
	case typeString:
	default:
		fallback = n.number("default_tensor", n.number("default_int64", -1))
	}
	return func(e *evaluation, in []*tensor) []*tensor {
		return one(e.apply(values.typ, in[0], func(x float64) float64 {
			if i, ok := find(x); ok {
				return values.data[i]
			}
			return fallback
		}))
	}
}

func compileOneHotEncoder(n *node) kernel {
	categories := n.required("cats_int64s", "cats_strings").data
	find, ignoreUnknown := indexOf(categories), n.integer("zeros", 1) != 0
	return func(e *evaluation, in []*tensor) []*tensor {
		x := in[0]
		y := e.tensor(typeFloat, append(x.shape[:len(x.shape):len(x.shape)], len(categories))...)
		for i, v := range x.data {
			if at, ok := find(math.Trunc(v)); ok {
				y.data[i*len(categories)+at] = 1
			} else if !ignoreUnknown && !e.trial {
				fail("unknown category %v", v)
			}
		}
		return one(y)
	}
}
