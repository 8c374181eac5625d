package forecast

import (
	"context"
	"sort"
	"time"
)

// Reading is one value of a series.
type Reading struct {
	Time  int64 // microseconds
	Value float64
}

// Bucket summarizes the readings of one step.
type Bucket struct {
	Start int64 // microseconds, a multiple of the step
	Mean  float64
	Last  Reading
}

// Source is a series. Both methods return their results in time order, and may block.
type Source interface {
	// Latest returns the last n readings, or all if there are fewer.
	Latest(ctx context.Context, n int) ([]Reading, error)
	// Buckets summarizes the readings in [from, to). from is a multiple of the step. Empty buckets are omitted.
	Buckets(ctx context.Context, from, to int64, step time.Duration) ([]Bucket, error)
}

// Readings is a Source in memory, sorted by time.
type Readings []Reading

// Latest implements Source.
func (r Readings) Latest(_ context.Context, n int) ([]Reading, error) {
	return r[max(0, len(r)-n):], nil
}

// Buckets implements Source.
func (r Readings) Buckets(_ context.Context, from, to int64, step time.Duration) ([]Bucket, error) {
	return r.buckets(from, to, step.Microseconds()), nil
}

// buckets accepts any from.
func (r Readings) buckets(from, to, step int64) (out []Bucket) {
	i := sort.Search(len(r), func(i int) bool { return r[i].Time >= from })
	out = make([]Bucket, 0, min(len(r)-i, HistoryMax))
	for i < len(r) && r[i].Time < to {
		b, first := Bucket{Start: r[i].Time - (r[i].Time-from)%step}, i
		for ; i < len(r) && r[i].Time < min(b.Start+step, to); i++ {
			b.Mean += r[i].Value
		}
		b.Mean, b.Last = b.Mean/float64(i-first), r[i-1]
		out = append(out, b)
	}
	return out
}
