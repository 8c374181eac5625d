package parquet

import (
	"slices"
	"testing"

	"github.com/parquet-go/parquet-go/encoding/rle"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestLibraryDecodesRunsOfEveryWidth(t *testing.T) {
	check := func(page []byte, want []int32) {
		t.Helper()
		if got, err := new(rle.DictionaryEncoding).DecodeInt32(nil, page); err != nil || !slices.Equal(got, want) {
			t.Fatalf("page %x gives %v (%v), want %v", page, got, err, want)
		}
	}
	const first = 7
	var rows []telemetry.Row
	var want []int32
	for width := range 20 {
		number, count := uint32(1)<<width-1, 1+5*width
		run := slices.Repeat([]int32{int32(number)}, count)
		check(appendConstant(nil, count, number), run)
		rows = append(rows, slices.Repeat([]telemetry.Row{{Device: first + number}}, count)...)
		want = append(want, run...)
		check(appendDeviceRuns(nil, rows, first), want)
	}
}
