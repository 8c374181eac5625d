package rpc

import (
	"fmt"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/tombstones"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// EncodeQuery is the body of a question for readings.
func EncodeQuery(q *store.Query) []byte {
	b := wire.AppendString(nil, q.Device)
	b = wire.AppendString(b, q.Sensor)
	b = wire.AppendInt(b, q.From)
	b = wire.AppendInt(b, q.To)
	b = wire.AppendUint(b, uint64(q.Limit))
	b = wire.AppendBool(b, q.Desc)
	b = wire.AppendBool(b, q.After != nil)
	if q.After != nil {
		b = AppendPoints(b, []store.Point{*q.After})
	}
	if q.Include != 0 || q.Deleted != nil {
		b = tombstones.AppendList(append(b, byte(q.Include)), q.Deleted.List())
	}
	return b
}

// DecodeQuery reads what EncodeQuery wrote; the limit of a query that it lets pass is positive.
func DecodeQuery(b []byte) (store.Query, error) {
	r := wire.NewReader(b)
	q := store.Query{Device: r.String(), Sensor: r.String(), From: r.Int(), To: r.Int()}
	limit := r.Uint()
	q.Desc = r.Bool()
	if r.Bool() {
		if after := DecodePoints(r); len(after) == 1 {
			q.After = &after[0]
		}
	}
	if r.Len() > 0 {
		q.Include, q.Deleted = telemetry.Quality(r.Byte()), tombstones.ReadList(r).Ref()
	}
	if r.Err() != nil {
		return q, fmt.Errorf("decode query: %w", r.Err())
	}
	if limit == 0 || limit > math.MaxInt32 {
		return q, fmt.Errorf("query has a limit of %d, want 1 to %d", limit, math.MaxInt32)
	}
	q.Limit = int(limit)
	return q, nil
}

// AppendPoints encodes the answer to a question for readings.
func AppendPoints(b []byte, points []store.Point) []byte {
	b = wire.AppendUint(b, uint64(len(points)))
	for i := range points {
		p := &points[i]
		b = wire.AppendInt(b, p.Time)
		b = wire.AppendInt(b, p.Received)
		b = wire.AppendString(b, p.Sensor)
		b = wire.AppendFloat(b, p.Value)
		b = wire.AppendFloat(b, float64(p.Score))
		b = append(b, byte(p.Quality))
	}
	return b
}

// DecodePoints reads what AppendPoints wrote; errors latch in r.
func DecodePoints(r *wire.Reader) []store.Point {
	n := r.Count(20)
	out := make([]store.Point, 0, n)
	sensors := names{}
	for range n {
		p := store.Point{Time: r.Int(), Received: r.Int(), Sensor: sensors.intern(r.Blob())}
		p.Value, p.Score, p.Quality = r.Float(), float32(r.Float()), telemetry.Quality(r.Byte())
		out = append(out, p)
	}
	return out
}

// names keeps one copy of each name: a response repeats few sensors or peers many times.
type names map[string]string

func (n names) intern(name []byte) string {
	s, ok := n[string(name)]
	if !ok {
		s = string(name)
		n[s] = s
	}
	return s
}

// EncodeAggregate is the body of a question for buckets.
func EncodeAggregate(q *store.Aggregate) []byte {
	b := wire.AppendString(nil, q.Device)
	b = wire.AppendString(b, q.Sensor)
	b = wire.AppendInt(b, q.From)
	b = wire.AppendInt(b, q.To)
	b = wire.AppendInt(b, q.StepMicros)
	b = wire.AppendUint(b, uint64(q.Limit))
	b = wire.AppendBool(b, q.After != nil)
	if q.After != nil {
		b = wire.AppendInt(b, q.After.Start)
		b = wire.AppendString(b, q.After.Sensor)
	}
	if q.Deleted != nil {
		b = tombstones.AppendList(b, q.Deleted.List())
	}
	return b
}

// DecodeAggregate reads what EncodeAggregate wrote; limit and step of a question that it lets pass are positive.
func DecodeAggregate(b []byte) (store.Aggregate, error) {
	r := wire.NewReader(b)
	q := store.Aggregate{Device: r.String(), Sensor: r.String(), From: r.Int(), To: r.Int(), StepMicros: r.Int()}
	limit := r.Uint()
	if r.Bool() {
		q.After = &store.Bucket{Start: r.Int(), Sensor: r.String()}
	}
	if r.Len() > 0 {
		q.Deleted = tombstones.ReadList(r).Ref()
	}
	if r.Err() != nil {
		return q, fmt.Errorf("decode aggregate query: %w", r.Err())
	}
	if limit == 0 || limit > math.MaxInt32 || q.StepMicros <= 0 {
		return q, fmt.Errorf("query for %d buckets of %d microseconds, want 1 to %d buckets and a positive step", limit, q.StepMicros, math.MaxInt32)
	}
	q.Limit = int(limit)
	return q, nil
}

// AppendBuckets encodes the answer to a question for buckets.
func AppendBuckets(b []byte, buckets []store.Bucket) []byte {
	b = wire.AppendUint(slices.Grow(b, 88*len(buckets)), uint64(len(buckets))) // enough with short sensor names
	for i := range buckets {
		k := &buckets[i]
		b = wire.AppendInt(b, k.Start)
		b = wire.AppendString(b, k.Sensor)
		b = wire.AppendUint(b, k.Count)
		for _, v := range []float64{k.Min, k.Max, k.Sum, k.Last} {
			b = wire.AppendFloat(b, v)
		}
		b = wire.AppendInt(b, k.LastTime)
	}
	for i := range buckets {
		k := &buckets[i]
		if b = wire.AppendBool(b, k.NoFirst); !k.NoFirst {
			b = wire.AppendInt(wire.AppendFloat(b, k.First), k.FirstTime-k.Start)
		}
	}
	return b
}

// DecodeBuckets reads what AppendBuckets wrote; errors latch in r.
func DecodeBuckets(r *wire.Reader) []store.Bucket {
	n := r.Count(36)
	out := make([]store.Bucket, 0, n)
	sensors := names{}
	for range n {
		out = append(out, store.Bucket{
			Start: r.Int(), Sensor: sensors.intern(r.Blob()), Count: r.Uint(),
			Min: r.Float(), Max: r.Float(), Sum: r.Float(), Last: r.Float(), LastTime: r.Int(),
		})
	}
	for i := range out {
		k := &out[i]
		if k.NoFirst = r.Bool(); !k.NoFirst {
			k.First, k.FirstTime = r.Float(), k.Start+r.Int()
		}
	}
	return out
}

// AppendWatermarks encodes the response to Flushed.
func AppendWatermarks(b []byte, w telemetry.Watermarks) []byte {
	for _, v := range []uint64{w.To[telemetry.LaneLive], w.To[telemetry.LaneLate], w.Gap.From, w.Gap.To} {
		b = wire.AppendUint(b, v)
	}
	return b
}

// DecodeWatermarks reads the output of AppendWatermarks.
func DecodeWatermarks(b []byte) (telemetry.Watermarks, error) {
	r := wire.NewReader(b)
	return telemetry.Watermarks{To: [telemetry.Lanes]uint64{r.Uint(), r.Uint()}, Gap: telemetry.Gap{From: r.Uint(), To: r.Uint()}}, r.Err()
}
