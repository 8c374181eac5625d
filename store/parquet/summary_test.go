package parquet

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestBucketsWithSummariesEqualModel has files that are dense enough for hourly or daily summaries. They follow each
// other, or overlap each other and the fresh readings, which repeats some readings.
func TestBucketsWithSummariesEqualModel(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	const minute, hour = int64(60e6), int64(3600e6)
	random := rand.New(rand.NewPCG(5, 6))
	pick := func(list ...int64) int64 { return list[random.IntN(len(list))] }
	periods := map[int64]int{}
	for round := range 25 {
		s, m := newStore(t), model{}
		interval := pick(minute/2, 10*minute)
		begin := pick(0, -700*interval, t0/hour*hour)
		at := begin
		readings := func(n int64) (list []reading) {
			at += pick(0, 0, 0, -1, -200, 500, -1500) * interval
			for end := at + n*interval; at < end; at += interval {
				for _, series := range [][2]string{{"a", "p"}, {"a", "q"}, {"a", "q\x1ftext"}, {"b", "p"}} {
					list = append(list, reading{series[0], series[1], at, float64(at/interval*7%41+int64(random.IntN(20)/19)) / 4})
				}
			}
			return list
		}
		for to := uint64(1); to <= 4; to++ {
			m.batches = append(m.batches, batchOf(1, to-1, to, readings(pick(3, 400, 700))))
			if _, err := s.Write(t.Context(), m.batches[to-1]); err != nil {
				t.Fatal(err)
			}
		}
		if round%3 == 0 {
			if _, err := s.merge(t.Context(), s.Segments(1)[:2]); err != nil {
				t.Fatal(err)
			}
		}
		for _, seg := range s.Segments(1) {
			f, err := s.file(t.Context(), &seg)
			if err != nil {
				t.Fatal(err)
			}
			periods[f.groups[0].pages[0].summary.period/hour]++
			f.release()
		}
		unflushed := model{[]*telemetry.Batch{batchOf(1, 4, 5, readings(3))}}
		m.batches = append(m.batches, unflushed.batches...)
		for range 20 {
			somewhen := func() int64 {
				unit := pick(minute, hour, 24*hour)
				return (begin + random.Int64N(2000*interval)) / unit * unit
			}
			q := store.Aggregate{
				Device: "a", Sensor: []string{"", "q"}[random.IntN(2)], From: pick(math.MinInt64, somewhen()), To: pick(math.MaxInt64, somewhen()),
				StepMicros: pick(90*minute, hour, 24*hour, 24*hour, 72*hour), Limit: int(pick(1, 3, 8, 10_000)),
			}
			if random.IntN(3) == 0 {
				q.After = &store.Bucket{Start: q.BucketOf(somewhen()), Sensor: "p"}
			}
			got, _, err := s.Aggregate(t.Context(), 1, 4, q, unflushed.read(everything("a"), 5))
			if want := m.buckets(q, 5); err != nil || !slices.Equal(got, want) {
				t.Fatalf("round %d, %+v: %v\n got %+v\nwant %+v", round, q, err, got, want)
			}
		}
	}
	if periods[0] == 0 || periods[1] == 0 || periods[24] == 0 {
		t.Errorf("files by the hours of their summaries: %v; want some with 0, 1 and 24", periods)
	}
}
