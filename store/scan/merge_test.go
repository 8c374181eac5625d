package scan_test

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/scan/scantest"
	"github.com/sluice-iot/sluice/telemetry"
)

const second = 1_000_000

// pages is a store in memory.
type pages struct {
	ids     []string
	rows    [][]scantest.Row
	loads   int
	staleAt int // the load that fails
}

// randomPages have repeats, ties, late pages and one dense device.
func randomPages(r *rand.Rand) *pages {
	p := &pages{}
	for i := range 30 {
		p.ids = append(p.ids, fmt.Sprintf("d%02d", i))
	}
	for n := range 12 {
		start, first := int64(n-r.IntN(2)*r.IntN(3))*4000, r.IntN(8)
		var rows []scantest.Row
		for range 6000 {
			row := scantest.Row{Device: 7, Time: (start + r.Int64N(4000)) * second, Name: string("abc"[r.IntN(3)]), Value: float64(r.IntN(3))}
			if r.IntN(10) == 0 {
				row.Device = 7 + first + r.IntN(15)
			}
			rows = append(rows, row)
		}
		p.rows = append(p.rows, rows)
	}
	return p
}

func (p *pages) Scan(ctx context.Context, r *scan.Request, visit func(*scan.Slice) error) error {
	return scantest.Planned(p.plan).Scan(ctx, r, visit)
}

func (p *pages) plan(_ context.Context, r *scan.Request) (out []scan.Page, release func(), err error) {
	for _, all := range p.rows {
		page := scan.Page{First: len(r.Devices), MinTime: math.MaxInt64, Size: len(all)}
		var selected []scantest.Row
		for _, row := range all {
			if device, ok := slices.BinarySearch(r.Devices, p.ids[row.Device]); ok && r.From <= row.Time && row.Time < r.To {
				row.Device = device
				selected = append(selected, row)
				page.First, page.Last, page.MinTime = min(page.First, device), max(page.Last, device), min(page.MinTime, row.Time)
			}
		}
		page.Load = func(_ context.Context, rows *scan.Rows) error {
			if p.loads++; p.loads == p.staleAt {
				return scan.ErrStale
			}
			for _, row := range selected {
				if name := rows.Name(row.Name); name != scan.Unselected && rows.First <= row.Device && row.Device <= rows.Last {
					rows.Add(row.Device, name, &telemetry.Row{Time: row.Time, Value: row.Value})
				}
			}
			return nil
		}
		out = append(out, page)
	}
	return out, func() {}, nil
}

func (p *pages) want() []scantest.Row {
	seen := map[scantest.Row]bool{}
	rows := slices.DeleteFunc(slices.Concat(p.rows...), func(row scantest.Row) bool {
		repeat := seen[row]
		seen[row] = true
		return repeat
	})
	slices.SortStableFunc(rows, func(a, b scantest.Row) int {
		return cmp.Or(a.Device-b.Device, cmp.Compare(a.Time, b.Time), cmp.Compare(a.Name, b.Name))
	})
	return rows
}

func TestEachReadingComesOnceInOrderOfArrival(t *testing.T) {
	for seed := range uint64(3) {
		p := randomPages(rand.New(rand.NewPCG(seed, 1)))
		want := p.want()
		for _, c := range []struct{ memory, staleAt int }{{0, 0}, {0, 10}, {100_000, 0}, {1, 40}} {
			p.loads, p.staleAt = 0, c.staleAt
			got := scantest.Rows(t, p, scan.Request{Devices: p.ids, From: math.MinInt64, To: math.MaxInt64, Memory: c.memory})
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, %+v: got %d rows, want %d in order", seed, c, len(got), len(want))
			}
			if once := p.loads == len(p.rows); once != (c.memory == 0 && c.staleAt == 0) {
				t.Errorf("seed %d, %+v: %d loads of %d pages", seed, c, p.loads, len(p.rows))
			}
		}
	}
}

func TestADenseDeviceHasSeveralSlicesThatSurviveEncoding(t *testing.T) {
	p := randomPages(rand.New(rand.NewPCG(1, 1)))
	r, count := &scan.Request{Devices: p.ids[7:8], From: math.MinInt64, To: math.MaxInt64, Details: true}, 0
	err := p.Scan(t.Context(), r, func(s *scan.Slice) error {
		count++
		var decoded scan.Slice
		if decoded.Read(wire.NewReader(s.Append(nil)), r); !reflect.DeepEqual(&decoded, s) {
			t.Error("the decoded slice differs")
		}
		return nil
	})
	if err != nil || count < 2 {
		t.Errorf("%d slices: %v", count, err)
	}
}

func TestNearestFindsReadingsAtAnyDistance(t *testing.T) {
	p := randomPages(rand.New(rand.NewPCG(2, 1)))
	all := p.want()
	refs := []scan.Ref{{Device: "d20", Sensor: "b"}, {Device: "d07", Sensor: "c"}, {Device: "d07", Sensor: "a"}, {Device: "d01", Sensor: "a"}}
	for _, l := range []scan.Lookup{
		{From: math.MinInt64, To: 20_000 * second, Count: 9},
		{From: math.MinInt64, To: 1e9 * second, Count: 1},
		{From: 19_000 * second, To: 20_000 * second, Count: 100},
		{From: -1e8 * second, To: math.MaxInt64, Count: 2, First: true},
	} {
		l.Series = refs
		found, err := scan.Nearest(t.Context(), p, l)
		if err != nil {
			t.Fatal(err)
		}
		for i, ref := range refs {
			var want []scan.Reading
			for _, row := range all {
				if p.ids[row.Device] == ref.Device && row.Name == ref.Sensor && l.From <= row.Time && row.Time < l.To {
					want = append(want, scan.Reading{Name: row.Name, Time: row.Time, Value: row.Value})
				}
			}
			if l.First {
				want = want[:min(len(want), l.Count)]
			}
			if want = want[max(0, len(want)-l.Count):]; !slices.Equal(found[i], want) {
				t.Errorf("%+v, %v: got %v, want %v", l, ref, found[i], want)
			}
		}
	}
}

func FuzzSliceRead(f *testing.F) {
	s := scan.Slice{Series: []scan.Series{{Name: "a", Columns: scan.Columns{Times: []int64{1}, Values: []float64{2}}, Summaries: make([]scan.Summary, 1)}}}
	f.Add(s.Append(new(scan.Request).AppendOptions(nil)))
	f.Fuzz(func(t *testing.T, b []byte) {
		in, r, s := wire.NewReader(b), new(scan.Request), new(scan.Slice)
		r.ReadOptions(in)
		if s.Read(in, r); in.Err() == nil && len(s.Append(nil)) > len(b) {
			t.Errorf("%x decodes to a larger slice", b)
		}
	})
}

// densePage has readings of one device at the times [from, to), which it summarizes if allowed.
func densePage(name string, from, to int64, summarizes bool) scan.Page {
	return scan.Page{MinTime: from, Size: int(to - from), Load: func(_ context.Context, rows *scan.Rows) error {
		if summarizes && rows.Summarize {
			rows.AddSummary(0, rows.Name(name), &scan.Summary{Count: uint64(to - from), FirstTime: from, LastTime: to - 1})
			return nil
		}
		for time := from; time < to; time++ {
			rows.Add(0, rows.Name(name), &telemetry.Row{Time: time})
		}
		return nil
	}}
}

func TestANewPlanContinuesWithinASummary(t *testing.T) {
	plans, count := 0, 0
	plan := func(context.Context) ([]scan.Page, func(), error) {
		last := densePage("a", 80_000, 90_000, false)
		if plans++; plans == 1 {
			last.Load = func(context.Context, *scan.Rows) error { return scan.ErrStale }
		}
		return []scan.Page{densePage("b", 0, 90_000, true), densePage("a", 0, 40_000, false), densePage("a", 40_000, 80_000, false), last}, func() {}, nil
	}
	r := &scan.Request{Devices: []string{"d"}, To: second, Buckets: func(int64) (int64, int64) { return 0, second }}
	err := scan.Merge(t.Context(), r, plan, func(slice *scan.Slice) error {
		for _, s := range slice.Series {
			count += len(s.Times)
			for _, summary := range s.Summaries {
				count += int(summary.Count)
			}
		}
		return nil
	})
	if err != nil || plans != 2 || count != 180_000 {
		t.Errorf("%d plans found %d of 180000 readings: %v", plans, count, err)
	}
}

func TestAnHourThatExpiresWhileItIsReadIsAnError(t *testing.T) {
	const half = 1800 * second
	readings := scan.Page{Load: func(_ context.Context, rows *scan.Rows) error {
		for i := range int64(40_000) {
			rows.Add(0, rows.Name("a"), &telemetry.Row{Time: i})
		}
		return nil
	}}
	rollup := scan.Page{Load: func(_ context.Context, rows *scan.Rows) error {
		rows.AddSummary(0, rows.Name("a"), &scan.Summary{Rollup: true, Count: 9, LastTime: half + 1})
		return nil
	}}
	stale := scan.Page{MinTime: half, Load: func(context.Context, *scan.Rows) error { return scan.ErrStale }}
	for fails, first := range map[bool][]scan.Page{true: {readings, stale}, false: {rollup, readings, stale}} {
		source := scantest.Planned(func(context.Context, *scan.Request) (pages []scan.Page, release func(), err error) {
			pages, first = first, []scan.Page{rollup}
			return pages, func() {}, nil
		})
		err := source.Scan(t.Context(), &scan.Request{Devices: []string{"d"}, To: 2 * half, Rollups: true}, func(*scan.Slice) error { return nil })
		if fails != (err != nil) {
			t.Errorf("the rollup is new: %t; got %v", fails, err)
		}
	}
}
