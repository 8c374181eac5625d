// Package scantest compares a scan.Source with another one.
package scantest

import (
	"cmp"
	"context"
	"math"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/store/scan"
)

// Planned is a scan.Source that merges the pages of a function.
type Planned func(context.Context, *scan.Request) (pages []scan.Page, release func(), err error)

// Scan implements scan.Source.
func (p Planned) Scan(ctx context.Context, r *scan.Request, visit func(*scan.Slice) error) error {
	return scan.Merge(ctx, r, func(ctx context.Context) ([]scan.Page, func(), error) { return p(ctx, r) }, visit)
}

// Row is one reading of a scan.
type Row struct {
	Device         int
	Time, Received int64
	Name           string
	Value          float64
	Score          float32
}

// Rows returns the readings in order of device, time, name and arrival. It fails the test if the slices are out of order.
func Rows(tb testing.TB, source scan.Source, r scan.Request) (rows []Row) {
	tb.Helper()
	err := source.Scan(tb.Context(), &r, func(slice *scan.Slice) error {
		for i, at := range slice.ByTime(nil) {
			s := &slice.Series[at.Series]
			row := Row{Device: slice.Device, Time: at.Time, Name: s.Name, Value: s.Values[at.Index]}
			if r.Details {
				row.Received, row.Score = s.Received[at.Index], s.Scores[at.Index]
			}
			if i == 0 && len(rows) > 0 && compareTimes(rows[len(rows)-1], row) >= 0 || at.Index > 0 && s.Times[at.Index-1] > at.Time {
				tb.Fatalf("%+v is out of order", row)
			}
			rows = append(rows, row)
		}
		return nil
	})
	if err != nil {
		tb.Fatal(err)
	}
	return rows
}

func compareTimes(a, b Row) int {
	return cmp.Or(cmp.Compare(a.Device, b.Device), cmp.Compare(a.Time, b.Time))
}

// Compare requires the same readings from both sources, apart from their order of arrival, and returns their number.
func Compare(tb testing.TB, source, reference scan.Source, r scan.Request) int {
	tb.Helper()
	got, want := Rows(tb, source, r), Rows(tb, reference, r)
	for _, rows := range [][]Row{got, want} {
		slices.SortFunc(rows, func(a, b Row) int {
			return cmp.Or(compareTimes(a, b), cmp.Compare(a.Name, b.Name), cmp.Compare(math.Float64bits(a.Value), math.Float64bits(b.Value)))
		})
	}
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			tb.Fatalf("%+v: row %d is %+v, want %+v", r, i, got[i], want[i])
		}
	}
	if len(got) != len(want) {
		tb.Fatalf("%+v: got %d rows, want %d", r, len(got), len(want))
	}
	return len(got)
}

// Total returns the number and the sum of all good numbers of a device, including those in rollups.
func Total(tb testing.TB, source scan.Source, device string) (count uint64, sum float64) {
	tb.Helper()
	r := scan.Request{Devices: []string{device}, From: math.MinInt64, To: math.MaxInt64, Rollups: true}
	err := source.Scan(tb.Context(), &r, func(slice *scan.Slice) error {
		for _, s := range slice.Series {
			for _, v := range s.Values {
				count, sum = count+1, sum+v
			}
			for _, rollup := range s.Summaries {
				count, sum = count+rollup.Count, sum+rollup.Sum
			}
		}
		return nil
	})
	if err != nil {
		tb.Fatal(err)
	}
	return count, sum
}
