package onnx

import (
	"context"
	"fmt"
	"slices"
)

// Run returns a result for each row. NaN is a missing value, which imputers and some trees handle; most other operators
// return NaN for it. Run returns the context's error soon after it is done.
func (m *Model) Run(ctx context.Context, rows [][]float64) ([][]float64, error) {
	for i, row := range rows {
		if len(row) != len(m.inputNames) {
			return nil, fmt.Errorf("run ONNX model: row %d has %d values, expected %d", i+1, len(row), len(m.inputNames))
		}
	}
	results := make([][]float64, 0, len(rows))
	e := &evaluation{done: ctx.Err}
	for batchRows := m.batchRows; len(results) < len(rows); {
		batch := rows[len(results):min(len(rows), len(results)+batchRows)]
		err := catch(func() { results = append(results, m.results(e, batch)...) })
		switch {
		case err == nil:
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case len(batch) == 1:
			return nil, fmt.Errorf("run ONNX model: row %d: %w", len(results)+1, err)
		default:
			batchRows = 1 // to find the row
		}
	}
	return results, nil
}

// An evaluation accounts for one pass through the graph.
type evaluation struct {
	done  func() error
	trial bool // the rows are made up, so values outside an operator's domain are no error

	work, workLimit, nextPoll int
	values                    int
}

const (
	// pollWork operations take less than a millisecond.
	pollWork = 100_000
	// stepWork is the cost of dispatching a node.
	stepWork = 20
)

// spend accounts for the product of the factors in operations, before they are done.
func (e *evaluation) spend(factors ...int) {
	work := 1.0
	for _, factor := range factors {
		work *= float64(factor)
	}
	if work > float64(e.workLimit-e.work) {
		fail("the model needs more than %d operations for a row; train a smaller one", workMax)
	}
	if e.work += int(work); e.work >= e.nextPoll {
		if err := e.done(); err != nil {
			fail("%w", err)
		}
		e.nextPoll = e.work + pollWork
	}
}

// tensor returns a tensor of zeros and accounts for filling it. It keeps the shape.
func (e *evaluation) tensor(typ elementType, shape ...int) *tensor {
	n := size(shape)
	if e.values += n; e.values > valuesMax {
		fail("the model needs more than %d intermediate values for a row; train a smaller one", valuesMax)
	}
	e.spend(n)
	return &tensor{typ: typ, shape: shape, data: make([]float64, n)}
}

// evaluate returns the value of each slot.
func (m *Model) evaluate(e *evaluation, rows [][]float64) []*tensor {
	e.work, e.workLimit, e.nextPoll, e.values = 0, workMax*len(rows), 0, 0
	e.spend(len(m.slots))
	values := slices.Clone(m.slots)
	first := 0
	for _, in := range m.inputs {
		values[in.slot] = in.read(e, rows, first)
		first += in.width
	}
	var current *step
	var arguments []*tensor
	err := catch(func() {
		for i := range m.steps {
			current, arguments = &m.steps[i], arguments[:0]
			e.spend(stepWork + len(current.inputs))
			for _, slot := range current.inputs {
				if arguments = append(arguments, nil); slot >= 0 {
					arguments[len(arguments)-1] = values[slot]
				}
			}
			results := current.kernel(e, arguments)
			if len(results) < len(current.outputs) {
				fail("%d outputs, expected %d", len(current.outputs), len(results))
			}
			for j, slot := range current.outputs {
				values[slot] = results[j]
			}
		}
	})
	if err != nil {
		fail("%s: %w", current.description, err)
	}
	return values
}

// read returns the input's columns of the rows. Values for integer inputs keep their fractions, as in scikit-learn.
func (in input) read(e *evaluation, rows [][]float64, first int) *tensor {
	shape := in.shape
	if in.batched {
		shape = append([]int{len(rows)}, shape...)
	} else if len(rows) > 1 {
		fail("the input takes one row")
	}
	t := e.tensor(in.typ, shape...)
	for i, row := range rows {
		for j, v := range row[first : first+in.width] {
			if in.typ == typeFloat {
				v = single(v)
			}
			t.data[i*in.width+j] = v
		}
	}
	return t
}

func (m *Model) results(e *evaluation, rows [][]float64) [][]float64 {
	values, width := m.evaluate(e, rows), len(m.outputNames)
	results := slices.Collect(slices.Chunk(make([]float64, len(rows)*width), width))
	first := 0
	for _, o := range m.outputs {
		t := values[o.slot]
		if len(t.data) != len(rows)*o.width {
			fail("output %q has shape %v, expected %d values for each row", o.name, t.shape, o.width)
		}
		for i, result := range results {
			copy(result[first:], t.data[i*o.width:(i+1)*o.width])
		}
		first += o.width
	}
	return results
}
