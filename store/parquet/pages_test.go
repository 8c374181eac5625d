package parquet

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/parquet-go/parquet-go/format"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/shard/query/devicescan"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/scan/scantest"
	"github.com/sluice-iot/sluice/telemetry"
)

func scanned(s *Store, deleted scan.Deletions) scan.Source {
	return scantest.Planned(func(ctx context.Context, r *scan.Request) ([]scan.Page, func(), error) {
		plan, err := s.PlanScan(ctx, 1, EverythingHere, r, deleted)
		return plan.Pages, plan.Release, err
	})
}

func wholeFleet(devices int) scan.Request {
	r := scan.Request{From: math.MinInt64, To: math.MaxInt64}
	for i := range devices {
		r.Devices = append(r.Devices, fmt.Sprintf("sensor-%05d", i))
	}
	return r
}

func storeWith(tb testing.TB, batches ...*telemetry.Batch) *Store {
	tb.Helper()
	s := newStore(tb)
	for _, b := range batches {
		if _, err := s.Write(tb.Context(), b); err != nil {
			tb.Fatal(err)
		}
	}
	return s
}

// untidyStore has several pages per file, repeats and late rows.
func untidyStore(t *testing.T) *Store {
	return storeWith(t, fleet(1, 0, 1, 30, 400, t0), fleet(1, 1, 2, 5, 6, t0), fleet(1, 2, 3, 2, 5000, t0-4800e6), fleet(1, 3, 4, 32, 200, t0+400e6))
}

func TestScanAgreesWithRead(t *testing.T) {
	testenv.Long(t)
	s, random, total := untidyStore(t), rand.New(rand.NewPCG(3, 4)), 0
	for range 25 {
		r := scan.Request{From: t0 + (random.Int64N(800)-200)*1e6, Details: random.IntN(2) == 0, Memory: random.IntN(2) * 20_000}
		r.To = r.From + random.Int64N(900e6)
		r.Sensors = []scan.Sensors{{}, {Names: []string{"battery", "none", "temperature"}}, {Prefixes: []string{"press"}}}[random.IntN(3)]
		for d := random.IntN(3); d < 34; d += 1 + random.IntN(2)*random.IntN(12) {
			r.Devices = append(r.Devices, fmt.Sprintf("sensor-%05d", d))
		}
		gone := scan.Deletion{Since: t0 + 150e6, Ranges: telemetry.RangeDeletions{{Sensor: "battery", From: t0, To: t0 + 450e6, Received: math.MaxInt64}}}
		read := func(ctx context.Context, q store.Query) ([]store.Point, error) {
			if q.Device == r.Devices[1] {
				q.Since, q.Deleted = gone.Since, &gone.Ranges
			}
			points, _, err := s.Read(ctx, 1, EverythingHere, q)
			return points, err
		}
		total += scantest.Compare(t, scanned(s, scan.Deletions{1: &gone}), devicescan.Source(read), r)
	}
	if total < 10_000 {
		t.Errorf("only %d readings were compared", total)
	}
}

func TestSummariesOfAScanCountEachReadingOnce(t *testing.T) {
	source, r := scanned(untidyStore(t), nil), wholeFleet(32)
	want := len(scantest.Rows(t, source, r))
	r.Buckets = func(at int64) (int64, int64) { return store.HourOf(at), store.HourOf(at) + store.RollupStep }
	readings, summed := 0, 0
	err := source.Scan(t.Context(), &r, func(slice *scan.Slice) error {
		for _, s := range slice.Series {
			readings += len(s.Times)
			for _, summary := range s.Summaries {
				summed += int(summary.Count)
			}
		}
		return nil
	})
	if err != nil || readings+summed != want || readings == 0 || summed == 0 {
		t.Errorf("%d readings and %d in summaries, want some of both and %d in all: %v", readings, summed, want, err)
	}
}

func TestAScanDecodesEachPageOnce(t *testing.T) {
	s := storeWith(t, fleet(1, 0, 1, 6000, 1, t0), fleet(1, 1, 2, 6000, 2, t0+10e6))
	rows := scantest.Rows(t, scanned(s, nil), wholeFleet(6000))
	if pages := testutil.ToFloat64(s.metrics.readPages); len(rows) != 72_000 || pages != 2+3 {
		t.Errorf("%d rows from %v pages, want 72000 from 5", len(rows), pages)
	}
}

func TestAScanContinuesInARewrittenFile(t *testing.T) {
	s, r, rows := storeWith(t, fleet(1, 0, 1, 30, 400, t0)), wholeFleet(30), 0
	err := scanned(s, nil).Scan(t.Context(), &r, func(slice *scan.Slice) error {
		if rows += len(slice.ByTime(nil)); slice.Device != 3 {
			return nil
		}
		var list []telemetry.RangeDeletion
		for _, series := range slice.Series {
			list = append(list, telemetry.RangeDeletion{Device: r.Devices[0], Sensor: series.Name, To: math.MaxInt64, Received: math.MaxInt64, Index: 1})
		}
		return s.DeleteRanges(t.Context(), 1, list)
	})
	if after := len(scantest.Rows(t, scanned(s, nil), r)); err != nil || rows != 30*1600 || after != 29*1600 {
		t.Errorf("%d rows during the deletion and %d after it: %v", rows, after, err)
	}
}

// BenchmarkScan reads one of four sensors from flushes with one or ten messages per device.
func BenchmarkScan(b *testing.B) {
	for _, messages := range []int{1, 10} {
		var batches []*telemetry.Batch
		for i := range uint64(10) {
			batches = append(batches, fleet(1, i, i+1, 5000, messages, t0+int64(i)*10e6))
		}
		source, r := scanned(storeWith(b, batches...), nil), wholeFleet(5000)
		r.Sensors.Names = []string{"temperature"}
		b.Run(fmt.Sprint(messages), func(b *testing.B) {
			began := cpuTime(b)
			for b.Loop() {
				if err := source.Scan(b.Context(), &r, func(*scan.Slice) error { return nil }); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(cpuTime(b)-began)/float64(b.N*50_000*messages), "cpu-ns/reading")
		})
	}
}

// wantScanTotal compares the readings and rollups of a device with a model.
func wantScanTotal(t *testing.T, s *Store, device string, m *model) {
	t.Helper()
	var want store.Bucket
	q := store.Aggregate{Device: device, From: math.MinInt64, To: math.MaxInt64, StepMicros: 1e13, Limit: 1000}
	for _, b := range m.buckets(q, uint64(len(m.batches))) {
		want.Merge(&b)
	}
	if count, sum := scantest.Total(t, scanned(s, nil), device); count != want.Count || math.Abs(sum-want.Sum) > 1e-9*math.Abs(sum) {
		t.Errorf("device %s: the scan has %d readings with the sum %v, want %d and %v", device, count, sum, want.Count, want.Sum)
	}
}

// withCounters has long series: one with few distinct values between counters.
func withCounters(shard telemetry.ShardID) *telemetry.Batch {
	b := fleet(shard, 0, 1, 1, longSeriesRows+5, t0)
	for i := range b.Rows {
		if b.Rows[i].Value = float64(i); b.Rows[i].Sensor == 1 {
			b.Rows[i].Value = float64(i * i % 97)
		}
	}
	return b
}

func TestLongSeriesHaveTheirOwnPagesAndEncodings(t *testing.T) {
	b := withCounters(1)
	s, r := storeWith(t, b), wholeFleet(1)
	f, err := s.file(t.Context(), &s.Segments(1)[0])
	if err != nil {
		t.Fatal(err)
	}
	defer f.release()
	for n, want := range []format.Encoding{format.Plain, format.RLEDictionary, format.Plain, format.Plain} {
		if got, err := s.decoder().data(f, &f.groups[0], colValue, n); got != want {
			t.Errorf("page %d has the encoding %v, want %v: %v", n, got, want, err)
		}
		r.Sensors.Names = b.Sensors[n : n+1]
		same := func(got scantest.Row, want telemetry.Row) bool { return got.Value == want.Value }
		if each := len(b.Rows) / 4; !slices.EqualFunc(scantest.Rows(t, scanned(s, nil), r), b.Rows[n*each:][:each], same) {
			t.Errorf("the values of %s differ", b.Sensors[n])
		}
	}
	if pages := testutil.ToFloat64(s.metrics.readPages); pages != 4 {
		t.Errorf("four queries for one sensor have read %v pages", pages)
	}
}
