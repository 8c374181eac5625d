package onnx

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
)

// exercise loads and runs a file. Any error but an internal one is acceptable.
func exercise(t *testing.T, data []byte) (loaded bool) {
	m, err := Load(data)
	if err == nil {
		var rows, results [][]float64
		for _, v := range []float64{0, 1, -2.5, math.NaN(), math.Inf(1), -1e300} {
			rows = append(rows, slices.Repeat([]float64{v}, len(m.Inputs())))
		}
		if results, err = m.Run(t.Context(), rows); err == nil && (len(results) != len(rows) || len(results[0]) != len(m.Outputs())) {
			t.Fatalf("results %v do not fit the outputs %q", results, m.Outputs())
		}
	}
	if errors.Is(err, errInternal) {
		t.Fatalf("%v\n%x", err, data)
	}
	return m != nil
}

func FuzzLoad(f *testing.F) {
	for _, r := range references(f) {
		f.Add(r.Model)
	}
	f.Fuzz(func(t *testing.T, data []byte) { exercise(t, data) })
}

// rounds multiplies the length of the seeded tests by ONNX_ROUNDS.
func rounds(n int) int {
	factor, _ := strconv.Atoi(os.Getenv("ONNX_ROUNDS"))
	return n * max(1, factor)
}

func TestMutatedModelsAreRunOrRefused(t *testing.T) {
	r, loaded, total := rand.New(rand.NewPCG(1, 1)), 0, 0
	for _, reference := range references(t) {
		for range rounds(100) {
			data := slices.Clone(reference.Model)
			for range 1 + r.IntN(2) {
				i := r.IntN(len(data))
				data[i] = []byte{0, 1, 0x7f, data[i] + 1, data[i] - 1, byte(r.Uint32())}[r.IntN(6)]
			}
			if total++; exercise(t, data) {
				loaded++
			}
		}
	}
	if loaded < total/10 {
		t.Errorf("only %d of %d models reached the operators", loaded, total)
	}
}

// Mutations rarely change shapes, so each operator also gets inputs of random shape, with the attributes of a reference
// model or random ones.
func TestOperatorsTakeAnyShapes(t *testing.T) {
	attributes := map[string][][]byte{}
	for _, reference := range references(t) {
		for n := range fields(last(reference.Model, 7).bytes) {
			if n.number != 1 {
				continue
			}
			var list []byte
			for f := range fields(n.bytes) {
				if f.number == 5 {
					list = append(list, nested(5, f.bytes)...)
				}
			}
			name := last(n.bytes, 4).text()
			attributes[name] = append(attributes[name], list)
		}
	}
	r := rand.New(rand.NewPCG(2, 2))
	numbers := func(n int) (list []int) {
		for range n {
			list = append(list, []int{0, 0, 1, 1, 2, 3, 5, -1, -2, math.MaxInt64, math.MinInt64}[r.IntN(11)])
		}
		return list
	}
	names := []string{"axis", "axes", "perm", "keepdims", "starts", "ends", "start", "end", "transA", "transB", "allowzero", "targets", "n_targets", "n_supports", "classlabels_ints", "base_values"}
	for _, operator := range slices.Sorted(maps.Keys(attributes)) {
		for range rounds(400) {
			graph, inputs := inputOf("x", typeFloat, 0, 5), ""
			for i := range 1 + r.IntN(5) {
				shape := make([]int, r.IntN(4))
				for axis := range shape {
					shape[axis] = []int{0, 1, 1, 2, 5}[r.IntN(5)]
				}
				name := fmt.Sprint("c", i)
				graph = append(graph, constantOf(name, shape, numbers(size(shape))...)...)
				inputs += "," + []string{name, name, name, "x", ""}[r.IntN(5)]
			}
			list := attributes[operator][r.IntN(len(attributes[operator]))]
			for range r.IntN(4) {
				list = append(slices.Clip(list), intsOf(names[r.IntN(len(names))], numbers(r.IntN(3))...)...)
			}
			exercise(t, modelOf(graph, nodeOf(operator, inputs[1:], "y", list)))
		}
	}
}
