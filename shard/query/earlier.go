package query

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Files stay with their shard when the number of shards changes, so the shard of a device asks those that it was in before.
// They have stored all of it, and no reading is in two of them. A database has the rows of a device in one place.

// Others asks another shard for the rows that it has itself.
type Others interface {
	Readings(context.Context, telemetry.ShardID, store.Query) ([]store.Point, error)
	Buckets(context.Context, telemetry.ShardID, store.Aggregate) ([]store.Bucket, error)
	Scan(ctx context.Context, shard telemetry.ShardID, request []byte) (*stream.Reader, error)
	// Flushed tells how far a shard is flushed, according to its log.
	Flushed(context.Context, telemetry.ShardID) (telemetry.Watermarks, error)
}

func (r *Reader) earlier(device string) []telemetry.ShardID {
	if r.local == nil {
		return nil
	}
	return r.machine.Earlier(device)
}

func errEarlier(id telemetry.ShardID, err error) error {
	return fmt.Errorf("read the rows that shard %d stored before a resize: %w", id, err)
}

// withEarlier adds their answers to that of this shard.
func (r *Reader) withEarlier(ctx context.Context, q store.Query, points []store.Point) ([]store.Point, error) {
	for _, id := range r.earlier(q.Device) {
		more, err := r.Others.Readings(ctx, id, q)
		if err != nil {
			return nil, errEarlier(id, err)
		}
		points = merge(more, points, &q)
	}
	return points, nil
}

func (r *Reader) withEarlierBuckets(ctx context.Context, q store.Aggregate, buckets []store.Bucket) ([]store.Bucket, error) {
	for _, id := range r.earlier(q.Device) {
		more, err := r.Others.Buckets(ctx, id, q)
		if err != nil {
			return nil, errEarlier(id, err)
		}
		buckets = store.MergeBuckets(more, buckets, q.Limit)
	}
	return buckets, nil
}

// reading is what tells those of a device apart.
type reading struct {
	time   int64
	sensor string
	bits   uint64
}

// earlierPage readings are asked for at a time.
const earlierPage = 10_000

// earlierWait is how long a page may take. Who searches for a flush has no deadline that is near.
const earlierWait = 30 * time.Second

// findEarlier calls found with the number of each of n readings of a device that an earlier shard has.
func (r *Reader) findEarlier(ctx context.Context, device string, n int, at func(int) reading, found func(int)) error {
	shards := r.earlier(device)
	if n == 0 || len(shards) == 0 {
		return nil
	}
	wanted, all := make(map[reading]int, n), store.Query{Device: device, From: math.MaxInt64, To: math.MinInt64, Limit: earlierPage}
	for i := range n {
		x := at(i)
		wanted[x], all.From, all.To = i, min(all.From, x.time), max(all.To, x.time+1)
	}
	all.From, all.To = store.HourOf(all.From), store.HourOf(all.To-1)+store.RollupStep // rollups are read whole
	all.Include, all.Deleted = telemetry.QualityMarked|store.IncludeRollups, r.deletedRanges(&all).Ref()
	for _, id := range shards {
		rollups := store.Rollups{}
		err := r.eachEarlier(ctx, id, all, func(p store.Point) {
			if telemetry.IsRollup(p.Sensor) {
				rollups.AddRow(p)
			} else if i, ok := wanted[reading{p.Time, p.Sensor, math.Float64bits(p.Value)}]; ok {
				found(i)
			}
		})
		if err != nil {
			return errEarlier(id, err)
		}
		for x, i := range wanted {
			if rollups.Contains(x.sensor, x.time, math.Float64frombits(x.bits)) {
				found(i)
			}
		}
	}
	return nil
}

// eachEarlier visits all pages of a query to another shard.
func (r *Reader) eachEarlier(ctx context.Context, id telemetry.ShardID, q store.Query, visit func(store.Point)) error {
	for {
		asking, cancel := context.WithTimeout(ctx, earlierWait)
		page, err := r.Others.Readings(asking, id, q)
		cancel()
		for _, p := range page {
			visit(p)
		}
		if err != nil || len(page) < q.Limit {
			return err
		}
		q.After = &page[len(page)-1]
	}
}

// notEarlier leaves out the readings that an earlier shard has.
func (r *Reader) notEarlier(ctx context.Context, device string, points []store.Point) ([]store.Point, error) {
	known := make([]bool, len(points))
	err := r.findEarlier(ctx, device, len(points), func(i int) reading {
		return reading{points[i].Time, points[i].Sensor, math.Float64bits(points[i].Value)}
	}, func(i int) { known[i] = true })
	out := points[:0]
	for i := range points {
		if !known[i] {
			out = append(out, points[i])
		}
	}
	return out, err
}

// KnownEarlier marks the rows of a batch that an earlier shard of their device has. They are sorted by device.
func (r *Reader) KnownEarlier(ctx context.Context, b *telemetry.Batch, known []bool) error {
	for from, to := 0, 0; from < len(b.Rows); from = to {
		for to < len(b.Rows) && b.Rows[to].Device == b.Rows[from].Device {
			to++
		}
		rows := b.Rows[from:to]
		err := r.findEarlier(ctx, b.Devices[rows[0].Device], len(rows), func(i int) reading {
			return reading{rows[i].Time, b.Sensors[rows[i].Sensor], math.Float64bits(rows[i].Value)}
		}, func(i int) { known[from+i] = true })
		if err != nil {
			return err
		}
	}
	return nil
}
