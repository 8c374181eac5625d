package parquet

import (
	"math"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestFlushesHaveEachReadingOnceAsARowOrInARollup(t *testing.T) {
	t.Parallel()
	m := history(12)
	s := m.fill(t, open(t, t.TempDir()), 5, 6, 12)
	applyRules(t, s, expireHours(4))
	q := store.Aggregate{Device: "a", From: math.MinInt64, To: math.MaxInt64, StepMicros: ruleHour, Limit: 100}
	for _, rowsMax := range []int{1, 500, 1 << 20} {
		var got []store.Bucket
		for at := uint64(0); at < 12; {
			flushes, _, err := s.ReadFlushes(t.Context(), 1, at, 12, rowsMax)
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range flushes {
				rows := model{batches: []*telemetry.Batch{f.Batch}}
				got = store.MergeBuckets(got, rows.buckets(q, 12), q.Limit)
				for _, r := range f.Rollups {
					if r.Device == q.Device && telemetry.ParseKey(r.Sensor).Sensor == r.Sensor { // the buckets have no marked readings
						got = store.MergeBuckets(got, []store.Bucket{r.Bucket}, q.Limit)
					}
				}
				at = f.To
			}
		}
		if want := m.buckets(q, 12); !slices.Equal(got, want) {
			t.Errorf("%d rows at a time:\ngot  %+v\nwant %+v", rowsMax, got, want)
		}
	}
}

func TestReadingsInRollupsAreKnownUnlessDeleted(t *testing.T) {
	t.Parallel()
	m := history(4)
	s := m.fill(t, open(t, t.TempDir()), 3, 4)
	applyRules(t, s, expireHours(2))
	again := *m.batches[1]
	again.From = 4
	for _, deleted := range []bool{false, true} {
		if deleted {
			again.Deleted = map[string]telemetry.RangeDeletions{"a": {{Sensor: "temp", To: math.MaxInt64, Received: math.MaxInt64}}}
		}
		known, err := s.Known(t.Context(), &again)
		if err != nil {
			t.Fatal(err)
		}
		for i, r := range again.Rows {
			device, sensor := again.Devices[r.Device], again.Sensors[r.Sensor]
			if want := !deleted || device != "a" || sensor != "temp"; known[i] != want && !telemetry.IsMarked(sensor) {
				t.Fatalf("deleted %v: %s %s at %d is known: %v", deleted, device, sensor, r.Time, known[i])
			}
		}
	}
	q := store.Aggregate{Device: "a", From: math.MinInt64, To: math.MaxInt64, StepMicros: ruleHour, Limit: 100}
	got, _, err := s.Aggregate(t.Context(), 1, 4, q, m.read(everything("a"), 2))
	if want := m.buckets(q, 4); err != nil || !slices.Equal(got, want) {
		t.Errorf("with unflushed repeats: %v\ngot  %+v\nwant %+v", err, got, want)
	}
}
