package device

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestViewsKeepTheirValuesWhileChunksAreReused(t *testing.T) {
	const values = 5*chunkValues + 3
	type reader struct {
		view ColumnView[int]
		want []int
		at   uint32
	}
	var column Column[int]
	for range values {
		column.Add()
	}
	column.Trim()
	rnd, want := rand.New(rand.NewPCG(1, 2)), make([]int, values)
	var readers []*reader
	for step := range 100_000 {
		if i := rnd.Uint32N(8 * values); i < values {
			*column.At(i), want[i] = step, step
		}
		if rnd.IntN(values) == 0 {
			readers = append(readers, &reader{view: column.View(), want: slices.Clone(want)})
		}
		readers = slices.DeleteFunc(readers, func(r *reader) bool {
			if got := *r.view.At(r.at); got != r.want[r.at] || !column.Viewed(r.at) {
				t.Fatalf("step %d: value %d is %d, want %d; viewed: %v", step, r.at, got, r.want[r.at], column.Viewed(r.at))
			}
			r.at++
			r.view.Pass(r.at)
			if r.at == values {
				column.Release()
			}
			return r.at == values
		})
	}
}

func TestOnlyChunksAheadOfAViewAreCopied(t *testing.T) {
	var column Column[int]
	for range 2 * chunkValues {
		column.Add()
	}
	behind, ahead := column.Peek(0), column.Peek(chunkValues)
	view := column.View()
	view.Pass(chunkValues)
	if column.At(0) != behind || column.At(chunkValues) == ahead {
		t.Errorf("copied behind the view: %v, ahead of it: %v", column.At(0) != behind, column.At(chunkValues) != ahead)
	}
}
