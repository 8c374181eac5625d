package query

import (
	"context"
	"errors"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/tier"
)

// catalog returns that of a database, which is empty without a tier.
func (r *Reader) catalog(ctx context.Context) (*tier.Catalog, error) {
	if t := r.shared; t != nil {
		return t.Tier(ctx)
	}
	return &tier.Catalog{}, nil
}

// withTiered completes an answer of a database. A full page limits the period, which often saves all requests.
func (r *Reader) withTiered(ctx context.Context, q store.Query, points []store.Point) ([]store.Point, error) {
	t := r.shared
	if t == nil {
		return points, nil
	}
	if n := len(points); n > 0 && n == q.Limit && q.Desc {
		q.From = points[n-1].Time
	} else if n > 0 && n == q.Limit {
		q.To = points[n-1].Time + 1
	}
	older, err := t.ReadTier(ctx, q)
	return merge(older, points, &q), err
}

// planTiered returns the pages of a database's objects, and a function that fails once the scan needs further objects.
func (s *shardScan) planTiered(ctx context.Context) (plan scan.Stored, check func() error, err error) {
	planned, err := s.catalog(ctx)
	if err != nil {
		return plan, nil, err
	}
	var last uint64
	plan.Release = func() {}
	if n := len(planned.Objects); n > 0 {
		last = planned.Objects[n-1].To
		plan, err = s.shared.PlanTier(ctx, s.request, s.deleted)
	}
	return plan, func() error {
		now, err := s.catalog(ctx)
		if err == nil && overlaps(now.After(last), s.request.Devices, s.request.From, s.request.To) {
			return errStale
		}
		return err
	}, err
}

func overlaps(objects []*tier.Object, devices []string, from, to int64) bool {
	return slices.ContainsFunc(objects, func(o *tier.Object) bool {
		_, _, ok := o.Times(devices, from, to)
		return ok
	})
}

// tieredPart returns the part of a period for which the buckets of a database may be incomplete. It is empty if lo equals hi.
func (r *Reader) tieredPart(ctx context.Context, from, to int64) (lo, hi int64, err error) {
	c, err := r.catalog(ctx)
	if err != nil || from >= c.Horizon {
		return from, from, err
	}
	if lo, hi = max(from, c.Start()), min(to, c.Horizon); lo >= hi {
		return from, from, nil
	}
	return lo, hi, nil
}

// splitBuckets scans the tiered part of a query, and leaves the parts before and after it to the database.
func (r *Reader) splitBuckets(ctx context.Context, q store.Aggregate) (buckets []store.Bucket, err error) {
	if q.After != nil {
		q.From = max(q.From, q.After.Start)
	}
	var edges [4]int64
	for attempt := range sharedTries {
		lo, hi, err := r.tieredPart(ctx, q.From, q.To)
		if err != nil || attempt > 0 && lo == edges[1] && hi == edges[2] {
			return buckets, err
		}
		buckets, edges = nil, [...]int64{q.From, lo, hi, q.To}
		for i, read := range []func(context.Context, store.Aggregate) ([]store.Bucket, error){r.storedBuckets, r.scanBuckets, r.storedBuckets} {
			part := q
			if part.From, part.To = edges[i], edges[i+1]; part.From >= part.To {
				continue
			}
			more, err := read(ctx, part)
			if err != nil {
				return nil, err
			}
			buckets = store.MergeBuckets(buckets, more, q.Limit)
		}
	}
	return nil, errAhead
}

var errPageFull = errors.New("the page is full")

// scanBuckets computes the buckets of one device from a scan.
func (r *Reader) scanBuckets(ctx context.Context, q store.Aggregate) (buckets []store.Bucket, err error) {
	request := &scan.Request{Devices: []string{q.Device}, From: q.From, To: q.To, Rollups: true}
	request.Buckets = func(at int64) (start, end int64) { return q.BucketOf(at), q.BucketOf(at) + q.StepMicros }
	if q.Sensor != "" {
		request.Sensors.Names = []string{q.Sensor}
	}
	err = r.Scan(ctx, request, func(slice *scan.Slice) error {
		more, err := bucketsOf(slice, &q)
		if err == nil && len(more) > 0 && len(buckets) > 0 && len(buckets) >= q.Limit && more[0].Start > buckets[len(buckets)-1].Start {
			return errPageFull
		}
		buckets = store.MergeBuckets(buckets, more, q.Limit)
		return err
	})
	if errors.Is(err, errPageFull) {
		err = nil
	}
	return buckets, err
}

func bucketsOf(slice *scan.Slice, q *store.Aggregate) (all []store.Bucket, _ error) {
	for i := range slice.Series {
		series := &slice.Series[i]
		add := func(list []store.Bucket, b store.Bucket) []store.Bucket {
			b.Start, b.Sensor = q.BucketOf(b.FirstTime), series.Name
			if n := len(list); n > 0 && list[n-1].Start == b.Start {
				list[n-1].Merge(&b)
			} else if q.Matches(b.FirstTime, b.Sensor) {
				list = append(list, b)
			}
			return list
		}
		var summed, plain []store.Bucket
		for _, s := range series.Summaries {
			if s.Rollup && !q.UsesRollup(s.FirstTime) {
				return nil, store.RolledUp(q.Device, series.Name, s.FirstTime)
			}
			summed = add(summed, store.Bucket{
				Count: s.Count, Min: s.Min, Max: s.Max, Sum: s.Sum,
				First: s.First, FirstTime: s.FirstTime, NoFirst: s.NoFirst, Last: s.Last, LastTime: s.LastTime,
			})
		}
		for k, at := range series.Times {
			var one store.Bucket
			one.Add(at, series.Values[k])
			plain = add(plain, one)
		}
		all = append(all, store.MergeBuckets(summed, plain, q.Limit)...)
	}
	slices.SortFunc(all, func(a, b store.Bucket) int { return a.Compare(&b) })
	return all, nil
}

// untieredBuckets is bucketsOfMany, but skips all devices if the period reaches the tier, even if only since the query began.
func (r *Reader) untieredBuckets(ctx context.Context, q *store.AggregateMany) (out []store.DeviceBuckets, err error) {
	lo, hi, err := r.tieredPart(ctx, q.From, q.To)
	if err == nil && lo == hi {
		if out, err = r.bucketsOfMany(ctx, q); err == nil {
			lo, hi, err = r.tieredPart(ctx, q.From, q.To)
		}
	}
	if lo < hi {
		out = slices.Repeat([]store.DeviceBuckets{{Skipped: true}}, len(q.Devices))
	}
	return out, err
}
