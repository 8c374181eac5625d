package onnx

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// A Model is a validated graph.
type Model struct {
	inputs  []input
	steps   []step
	outputs []output
	slots   []*tensor // the constants, and nil for each value that is computed

	inputNames, outputNames []string
	labels                  map[int][]string
	metadata                map[string]string

	batchRows, work int
}

// A step is a compiled node. Inputs and outputs are positions in the slots; an omitted input is -1.
type step struct {
	description     string
	kernel          kernel
	inputs, outputs []int
}

// Load decodes an ONNX file and checks that it can be run within the limits. The model does not refer to data.
func Load(data []byte) (*Model, error) {
	if len(data) > FileBytesMax {
		return nil, fmt.Errorf("load ONNX model: %d bytes exceed the limit of %d MiB; train fewer or shallower trees", len(data), FileBytesMax>>20)
	}
	m := &Model{}
	if err := catch(func() { m.load(data) }); err != nil {
		return nil, fmt.Errorf("load ONNX model: %w", err)
	}
	return m, nil
}

// Inputs names the columns of a row: an input with one column by its name, the columns of a wider input as NAME[i].
func (m *Model) Inputs() []string { return slices.Clone(m.inputNames) }

// Outputs names the columns of a result: an output with one column by its name, the columns of a wider output as NAME_i,
// and a classifier's results as label and probability_CLASS. The names are distinct.
func (m *Model) Outputs() []string { return slices.Clone(m.outputNames) }

// Labels returns the strings for which the values 0, 1, ... of an output column stand, or nil if the column holds numbers.
func (m *Model) Labels(output int) []string { return slices.Clone(m.labels[output]) }

// Metadata returns the model's metadata_props.
func (m *Model) Metadata() map[string]string { return maps.Clone(m.metadata) }

// Work returns the number of elementary operations for one row.
func (m *Model) Work() int { return m.work }

func (m *Model) load(data []byte) {
	if len(data) > 1 && data[0] == 0x80 && data[1] <= 5 {
		fail("the file is a Python pickle; export the model with skl2onnx")
	}
	f := decode(data)
	checkOperators(f)
	m.metadata = f.metadata

	slots := map[string]int{}
	define := func(name string, constant *tensor) int {
		if _, ok := slots[name]; ok && name != "" {
			fail("%.80q is defined twice", name)
		}
		slots[name], m.slots = len(m.slots), append(m.slots, constant)
		return slots[name]
	}
	use := func(name string) int {
		slot, ok := slots[name]
		if !ok || name == "" {
			fail("%.80q is used before it is defined", name)
		}
		return slot
	}
	for name, constant := range f.constants {
		define(name, constant)
	}
	for _, d := range f.requiredInputs() {
		m.addInput(d, define(d.name, nil))
	}
	if len(m.inputs) == 0 {
		fail("the model has no inputs")
	}
	for _, n := range f.nodes {
		s := step{description: fmt.Sprintf("node %.80q (%s)", n.name, n.operator)}
		if err := catch(func() { s.kernel, s.inputs = compile(n, use) }); err != nil {
			fail("%s: %w", s.description, err)
		}
		for _, name := range n.outputs {
			s.outputs = append(s.outputs, define(name, nil))
		}
		m.steps = append(m.steps, s)
	}
	for _, d := range f.outputs {
		m.outputs = append(m.outputs, output{name: d.name, slot: use(d.name)})
	}
	m.try(f)
}

func checkOperators(f *file) {
	unknown := map[string]bool{}
	for _, n := range f.nodes {
		if _, ok := operators[n.domain][n.operator]; !ok {
			unknown[fmt.Sprintf("%.80q", strings.TrimPrefix(n.domain+"."+n.operator, "."))] = true
		}
		n.opset = f.opsets[n.domain]
	}
	if names := slices.Sorted(maps.Keys(unknown)); len(names) > 0 {
		fail("unsupported operators: %s", strings.Join(names[:min(len(names), 20)], ", "))
	}
	for _, n := range f.nodes {
		if n.domain == "" && n.attributes["broadcast"].values != nil && n.attributes["axis"].values != nil {
			fail("opset %d is not supported; export with target_opset %d or later", n.opset, opsetMin)
		}
	}
}

func compile(n *node, use func(name string) int) (kernel, []int) {
	op := operators[n.domain][n.operator]
	required := op.required
	if required == variadic {
		required = max(len(n.inputs), 1)
	}
	if len(n.inputs) < required {
		fail("%d inputs, expected %d", len(n.inputs), required)
	}
	inputs := make([]int, len(n.inputs))
	for i, name := range n.inputs {
		if inputs[i] = -1; name != "" || i < required {
			inputs[i] = use(name)
		}
	}
	return op.compile(n), inputs
}

// try runs the graph to learn its outputs and its cost. Rows are later evaluated in batches only if a trial batch gives
// the same results as its single rows, which is not so for a graph with a fixed batch size or one that mixes rows.
func (m *Model) try(f *file) {
	rows := make([][]float64, 3)
	for i := range rows {
		for j := range m.inputNames {
			rows[i] = append(rows[i], float64(1+(i*7+j*3)%11))
		}
	}
	e := &evaluation{done: context.Background().Err, trial: true}
	m.nameOutputs(f, m.evaluate(e, rows[:1]))
	m.work, m.batchRows = e.work, 1
	batchRows := min(batchRowsMax, valuesMax/4/max(e.values, 1))
	if batchRows < len(rows) {
		return
	}
	var singly, together [][]float64
	for i := range rows {
		singly = append(singly, m.results(e, rows[i:i+1])...)
	}
	same := func(a, b []float64) bool {
		return slices.EqualFunc(a, b, func(x, y float64) bool { return x == y || math.IsNaN(x) && math.IsNaN(y) })
	}
	if catch(func() { together = m.results(e, rows) }) == nil && slices.EqualFunc(singly, together, same) {
		m.batchRows = batchRows
	}
}
