package onnx

import (
	"slices"
	"strconv"
	"strings"
)

// An input takes width consecutive columns of a row.
type input struct {
	slot, width int
	typ         elementType
	shape       []int // of one row
	batched     bool  // the tensor has a further, first dimension for the rows
}

// An output fills width consecutive columns of a result.
type output struct {
	name        string
	slot, width int
}

// requiredInputs omits constants, which are also declared as inputs before IR version 4, and text that no node reads: skl2onnx
// declares every column of a data frame, including those that the pipeline drops.
func (f *file) requiredInputs() []declaration {
	used := map[string]bool{}
	for _, n := range f.nodes {
		for _, name := range n.inputs {
			used[name] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(f.inputs), func(d declaration) bool {
		return f.constants[d.name] != nil || d.typ == typeString && !used[d.name]
	})
}

func (m *Model) addInput(d declaration, slot int) {
	switch d.typ {
	case 0:
		fail("input %.80q is not a tensor", d.name)
	case typeString:
		fail("input %.80q is text; a model can take only numbers, so report and train the category as an integer", d.name)
	}
	in := input{slot: slot, typ: d.typ.check(), shape: d.shape}
	// A vector of a fixed length is one row. Otherwise the first dimension counts the rows.
	if len(d.shape) > 1 || len(d.shape) == 1 && d.shape[0] <= 1 {
		in.shape, in.batched = d.shape[1:], true
	}
	if len(d.shape) == 0 || slices.Contains(in.shape, -1) {
		fail("input %.80q has no fixed number of columns; export it with a shape such as [None, 4]", d.name)
	}
	in.width = size(in.shape)
	if len(m.inputNames)+in.width > inputsMax {
		fail("the model has more than %d input columns", inputsMax)
	}
	for i := range in.width {
		name := checkName(d.name)
		if in.width > 1 {
			name += "[" + strconv.Itoa(i) + "]"
		}
		m.inputNames = append(m.inputNames, name)
	}
	m.inputs = append(m.inputs, in)
}

func checkName(name string) string {
	if len(name) > nameBytesMax {
		fail("the name %.80q is longer than %d bytes", name, nameBytesMax)
	}
	return name
}

// usualNames gives a classifier the same columns with and without ZipMap.
var usualNames = map[string]string{"output_label": "label", "output_probability": "probability", "probabilities": "probability"}

// nameOutputs derives the columns of a result from the values of an evaluation of one row.
func (m *Model) nameOutputs(f *file, values []*tensor) {
	classes := findClasses(f)
	m.labels = map[int][]string{}
	for i := range m.outputs {
		o := &m.outputs[i]
		t, name := values[o.slot], checkName(o.name)
		if o.width = len(t.data); len(m.outputNames)+o.width > outputsMax {
			fail("the model has more than %d output columns", outputsMax)
		}
		if usual, ok := usualNames[name]; ok {
			name = usual
		}
		keys := t.keys
		if keys == nil && name == "probability" {
			keys = classes
		}
		for j := range o.width {
			column := name
			if keys != nil && len(keys.data) == o.width {
				column += "_" + checkName(f.label(keys, j))
			} else if o.width > 1 {
				column += "_" + strconv.Itoa(j)
			}
			if slices.Contains(m.outputNames, column) {
				fail("two output columns are named %q", column)
			}
			if t.typ == typeString {
				m.labels[len(m.outputNames)] = f.texts
			}
			m.outputNames = append(m.outputNames, column)
		}
	}
	if len(m.outputNames) == 0 {
		fail("the model has no output columns")
	}
}

// findClasses traces the output "label" back to the list from which it is chosen. It returns nil if there is none.
func findClasses(f *file) *tensor {
	name := "label"
	for _, n := range slices.Backward(f.nodes) {
		switch {
		case len(n.outputs) == 0 || n.outputs[0] != name:
		case strings.HasSuffix(n.operator, "Classifier"):
			return n.classes()
		case n.operator == "ArrayFeatureExtractor" || n.operator == "Gather":
			return f.constants[n.inputs[0]]
		case n.operator == "Cast" || n.operator == "Reshape" || n.operator == "Identity":
			name = n.inputs[0]
		}
	}
	return nil
}

func (f *file) label(classes *tensor, i int) string {
	if classes.typ == typeString {
		return f.texts[position(integer(classes.data[i]), len(f.texts), "label")]
	}
	return strconv.FormatFloat(classes.data[i], 'f', -1, 64)
}
