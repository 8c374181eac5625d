package onnx

import "math"

func requireClasses(n *node) *tensor {
	classes := n.classes()
	if classes == nil || len(classes.data) > outputsMax {
		fail("expected 1 to %d class labels", outputsMax)
	}
	return classes
}

// labels returns the class that choose selects from each row of scores.
func (e *evaluation) labels(classes, scores *tensor, choose func(row []float64) int) *tensor {
	y := e.tensor(classes.typ, scores.shape[0])
	eachRow(scores, func(i int, row []float64) {
		y.data[i] = classes.data[position(choose(row), len(classes.data), "class")]
	})
	return y
}

// compileTransform returns the node's post_transform, which changes a new matrix of scores in place.
func compileTransform(n *node) func(scores *tensor) *tensor {
	var transform func(row []float64)
	switch name := n.text("post_transform", "NONE"); name {
	case "NONE":
		transform = func([]float64) {}
	case "LOGISTIC":
		transform = func(row []float64) {
			for i, x := range row {
				row[i] = sigmoid(x)
			}
		}
	case "SOFTMAX":
		transform = func(row []float64) {
			total := logSumExp(row)
			for i, x := range row {
				row[i] = math.Exp(x - total)
			}
		}
	default:
		fail("unsupported post_transform %.80q", name)
	}
	return func(scores *tensor) *tensor {
		eachRow(scores, func(_ int, row []float64) { transform(row) })
		for i, x := range scores.data {
			scores.data[i] = scores.typ.round(x)
		}
		return scores
	}
}

// ZipMap's sequence of maps stays a matrix, with the keys attached.
func compileZipMap(n *node) kernel {
	classes := requireClasses(n)
	return func(_ *evaluation, in []*tensor) []*tensor {
		rows, _ := in[0].matrix()
		y := in[0].reshaped([]int{rows, len(classes.data)})
		y.keys = classes
		return one(y)
	}
}
