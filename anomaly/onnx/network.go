package onnx

import (
	"math"
	"slices"
)

// The activations and normalizations of neural networks.

const defaultEpsilon = 1e-5

func compileLeakyRelu(n *node) kernel {
	alpha := n.number("alpha", 0.01)
	return activation(func(x float64) float64 { return max(x, 0) + float64(alpha*min(x, 0)) })
}

func compileElu(n *node) kernel {
	alpha := n.number("alpha", 1)
	return activation(func(x float64) float64 { return max(x, 0) + float64(alpha*math.Expm1(min(x, 0))) })
}

func compileGelu(n *node) kernel {
	gate := func(x float64) float64 { return math.Erf(x / math.Sqrt2) }
	switch name := n.text("approximate", "none"); name {
	case "none":
	case "tanh":
		gate = func(x float64) float64 { return math.Tanh(math.Sqrt2 / math.SqrtPi * (x + float64(0.044715*x*x*x))) }
	default:
		fail("unsupported approximation %.80q", name)
	}
	return activation(func(x float64) float64 { return x / 2 * (1 + gate(x)) })
}

func softplus(x float64) float64 { return max(x, 0) + math.Log1p(math.Exp(-math.Abs(x))) }

func activation(f func(float64) float64) kernel {
	return func(e *evaluation, in []*tensor) []*tensor { return one(e.apply(in[0].typ, in[0], f)) }
}

func compileBatchNormalization(n *node) kernel {
	if n.integer("training_mode", 0) != 0 || len(n.outputs) > 1 {
		fail("the model was exported in training mode; call eval() before the export")
	}
	epsilon := n.number("epsilon", defaultEpsilon)
	return func(e *evaluation, in []*tensor) []*tensor {
		x := in[0]
		_, channels, inner := x.around(x.axis(1))
		if slices.ContainsFunc(in[1:5], func(t *tensor) bool { return len(t.data) != channels }) {
			fail("expected a scale, bias, mean and variance for each of %d channels", channels)
		}
		scale, bias, mean, variance := in[1].data, in[2].data, in[3].data, in[4].data
		y := e.tensor(x.typ, x.shape...)
		for i, v := range x.data {
			c := i / inner % channels
			y.data[i] = y.typ.round((v-mean[c])*scale[c]/math.Sqrt(variance[c]+epsilon) + bias[c])
		}
		return one(y)
	}
}

func compileLayerNormalization(n *node) kernel {
	axis, epsilon := n.integer("axis", -1), n.number("epsilon", defaultEpsilon)
	bias := n.argument("B", 2)
	return func(e *evaluation, in []*tensor) []*tensor {
		x := in[0]
		var axes [rankMax]bool
		for a := x.axis(axis); a < len(x.shape); a++ {
			axes[a] = true
		}
		mean := e.reduce(x.typ, x, axes, true, func(v []float64) float64 { return sum(v) / float64(len(v)) })
		y := e.combine(x.typ, x, mean, func(v, m float64) float64 { return v - m })
		inverse := e.reduce(x.typ, y, axes, true, func(v []float64) float64 { return 1 / math.Sqrt(sumOf(v, square)/float64(len(v))+epsilon) })
		y = e.combineAll([]*tensor{y, inverse, in[1]}, multiply)
		if b := bias(in); b != nil {
			y = e.combine(x.typ, y, b, add)
		}
		return []*tensor{y, mean, inverse}[:min(len(n.outputs), 3)]
	}
}
