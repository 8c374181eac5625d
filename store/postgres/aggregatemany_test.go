package postgres

import (
	"math"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// aggregateMany compares AggregateMany with the rows of batches, for each device and for all as one group.
func aggregateMany(t *testing.T, db *DB, q store.Aggregate, batches ...*telemetry.Batch) {
	t.Helper()
	q.Limit = math.MaxInt32
	many := store.AggregateMany{Devices: batches[0].Devices, From: q.From, To: q.To, StepMicros: q.StepMicros, Limit: q.Limit, Last: true}
	run := func() []store.DeviceBuckets {
		out, err := db.AggregateMany(t.Context(), 5, &many, nil, func(telemetry.Watermarks) ([]store.Fresh, error) {
			return make([]store.Fresh, len(many.Devices)), nil
		})
		if err != nil {
			t.Fatalf("%+v: %v", many, err)
		}
		for _, d := range out {
			slices.SortFunc(d.Buckets, func(a, b store.Bucket) int { return a.Compare(&b) })
		}
		return out
	}
	var pooled []store.Bucket
	for i, got := range run() {
		q.Device = many.Devices[i]
		want := bucketsOf(q, batches...)
		if pooled = store.MergeBuckets(pooled, want, q.Limit); got.Skipped || !sameBuckets(got.Buckets, want) {
			t.Fatalf("%+v\ngot  %+v\nwant %+v", q, got, want)
		}
	}
	for i := range pooled {
		pooled[i].Last = 0
	}
	many.Last, many.Groups = false, make([]int, len(many.Devices))
	if got := run()[0]; !sameBuckets(got.Buckets, pooled) {
		t.Fatalf("%+v\ngot  %+v\nwant %+v", many, got, pooled)
	}
	if many.Limit = len(pooled) - 1; !run()[0].Skipped {
		t.Errorf("%+v: a result beyond the limit was not skipped", many)
	}
}

func TestTheLastToArriveIsTheLastValue(t *testing.T) {
	t.Parallel()
	db := open(t, config(server(t).Database(t)))
	b := &telemetry.Batch{Shard: 5, To: 1, Term: 3, Devices: []string{"a", "b"}, Sensors: []string{"s"}}
	for device := range uint32(2) {
		for i := range int64(device) * tieLookupRows { // enough for a lookup by time
			b.Rows = append(b.Rows, telemetry.Row{Device: device, Time: t0 + i, Received: t0})
		}
		for value, arrival := range []int64{1, 3, 2} {
			b.Rows = append(b.Rows, telemetry.Row{Device: device, Time: t0 + tieLookupRows, Received: t0 + arrival, Value: float64(value)})
		}
	}
	write(t, db, b)
	for _, step := range []int64{1_000_000, minute, hour} {
		one, err := db.Aggregate(t.Context(), 5, store.Aggregate{Device: "a", To: t0 + 9*hour, StepMicros: step, Limit: 9}, nothing)
		if err != nil || one[0].Last != 1 {
			t.Errorf("step %d: got %+v, %v; want the last value 1", step, one, err)
		}
		q := &store.AggregateMany{Devices: b.Devices, To: t0 + 9*hour, StepMicros: step, Limit: 9, Last: true}
		many, err := db.AggregateMany(t.Context(), 5, q, nil, func(telemetry.Watermarks) ([]store.Fresh, error) { return make([]store.Fresh, 2), nil })
		if err != nil || many[1].Buckets[0].Last != 1 {
			t.Errorf("step %d, both devices: got %+v, %v; want the last value 1", step, many, err)
		}
	}
}
