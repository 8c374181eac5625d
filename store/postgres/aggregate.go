package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Aggregate implements shard.SharedStore: the buckets of one device in the order
// of store.Bucket.Compare, of one snapshot and what it lacks. Whole minutes
// and hours come from the continuous aggregates where those are current.
func (db *DB) Aggregate(ctx context.Context, shard telemetry.ShardID, q store.Aggregate, lacks func(telemetry.Watermarks) (store.Fresh, error)) ([]store.Bucket, error) {
	start := time.Now()
	buckets, err := db.aggregate(ctx, shard, q, lacks)
	if err != nil {
		db.m.readErrors.Inc()
		return nil, fmt.Errorf("aggregate device %s: %w", q.Device, explain(err))
	}
	db.m.readSeconds.Observe(time.Since(start).Seconds())
	db.m.readPoints.Add(float64(len(buckets)))
	return buckets, nil
}

func (db *DB) aggregate(ctx context.Context, shard telemetry.ShardID, q store.Aggregate, lacks func(telemetry.Watermarks) (store.Fresh, error)) (buckets []store.Bucket, err error) {
	if q.StepMicros <= 0 {
		return nil, fmt.Errorf("step of %d microseconds", q.StepMicros)
	}
	var fresh []store.Bucket
	err = db.snapshot(ctx, func(ctx context.Context, c *conn, cluster string) error {
		at, err := db.requireWatermarks(ctx, c, cluster, shard, q.Required)
		if err != nil {
			return err
		}
		if buckets, err = db.selectWithRollups(ctx, c, q); err != nil {
			return err
		}
		more, err := lacks(at)
		if err == nil && (more.Doubtful || db.mayBeForeign(more.Points)) {
			more.Points, err = db.unstored(ctx, c, q, more.Points)
		}
		fresh = freshBuckets(q, more.Points)
		return err
	})
	if err != nil {
		return nil, err
	}
	return store.MergeBuckets(buckets, fresh, q.Limit), nil
}

func (db *DB) selectBuckets(ctx context.Context, c *conn, q store.Aggregate) ([]store.Bucket, error) {
	s := db.newStretch(q)
	if q.Limit <= 0 || s.from >= s.to {
		return nil, nil
	}
	if s.view != "" {
		if err := s.look(ctx, c, []string{q.Device}); err != nil {
			return nil, err
		}
		s.addDeleted(q)
	}
	var out []store.Bucket
	for w := s.first(q); w.from < w.to && len(out) < q.Limit; w = s.next(q, w) {
		sql, args := s.selection(q, w, q.Limit-len(out))
		rows, err := c.Query(ctx, sql, args...)
		if err != nil {
			return nil, err
		}
		out, err = pgx.AppendRows(out, rows, func(r pgx.CollectableRow) (b store.Bucket, err error) {
			b.NoFirst = true // the continuous aggregates have no such column
			return b, r.Scan(&b.Start, &b.Sensor, &b.Count, &b.Min, &b.Max, &b.Sum, &b.Last, &b.LastTime)
		})
		if err != nil {
			return nil, fmt.Errorf("read buckets: %w", err)
		}
	}
	ties := lastTies{}
	if !q.AnyLast {
		ties.add(&s, q.Device, out)
	}
	return out, ties.resolve(ctx, c, &q)
}

// freshBuckets aggregates unflushed readings in order of time and arrival.
func freshBuckets(q store.Aggregate, points []store.Point) []store.Bucket {
	slices.SortStableFunc(points, func(a, b store.Point) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Received, b.Received))
	})
	buckets := store.NewBucketer(q)
	for i := range points {
		if !buckets.Add(&points[i]) {
			break
		}
	}
	return buckets.Buckets()
}
