package query

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/device/readings"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/storage/scan"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// batchPointsMax bounds the unflushed readings that one request holds, at 48 bytes each.
const batchPointsMax = 1 << 20

var errBatchTooLarge = fmt.Errorf("a series has more than %d unflushed readings, retry after the next flush: %w", batchPointsMax, store.ErrUnavailable)

// ReadingsOfMany is Readings for queries that differ only in device and sensor. A shard of an earlier release asks for them
// after a resize.
func (r *Reader) ReadingsOfMany(ctx context.Context, queries []store.Query) ([][]store.Point, error) {
	if len(queries) == 0 {
		return nil, nil
	}
	var series []scan.Ref
	for _, q := range queries {
		series = append(series, scan.Ref{Device: q.Device, Sensor: q.Sensor})
	}
	b := batch{Reader: r, unflushed: r.machine.Unflushed()}
	if err := b.collect(ctx, series, queries[0].From, queries[0].To); err != nil {
		return nil, err
	}
	return b.read(ctx, queries)
}

// batch reads several series against one view of the unflushed blocks.
type batch struct {
	*Reader
	unflushed machine.Unflushed
	fresh     map[scan.Ref]*freshSeries
}

// freshSeries has the unflushed readings of a series, ascending and each once.
type freshSeries struct {
	sensor  string
	deleted uint64 // the index of the entry that deleted the device, or 0
	points  []store.Point
}

func (b *batch) collect(ctx context.Context, series []scan.Ref, from, to int64) error {
	b.fresh = make(map[scan.Ref]*freshSeries, len(series))
	for _, ref := range series {
		gone, _ := b.deletion(ref.Device)
		b.fresh[ref] = &freshSeries{sensor: ref.Sensor, deleted: gone.Index}
	}
	var decoded block.Block
	work, count := background.Query(), 0
	for p := range b.unflushed.Blocks.All() {
		if named, err := b.mayName(p, &decoded, series); err != nil {
			return err
		} else if !named {
			continue
		}
		err := b.machine.Readings(p, &decoded, func(e *block.Entry, rd *block.Reading, k readings.Mark) {
			if e.Time < from || e.Time >= to {
				return
			}
			if s := b.fresh[scan.Ref{Device: decoded.Devices[e.Device], Sensor: decoded.Sensors[rd.Sensor]}]; s != nil && p.Index() > s.deleted {
				s.points = append(s.points, store.Point{Time: e.Time, Received: e.Received, Sensor: s.sensor, Value: rd.Value.Float64(), Score: k.Score, Quality: k.Quality})
				count++
			}
		})
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		if count > batchPointsMax {
			return errBatchTooLarge
		}
		work.Yield()
	}
	for _, s := range b.fresh {
		slices.SortStableFunc(s.points, func(a, b store.Point) int { return a.Compare(&b) })
		s.points = slices.CompactFunc(s.points, func(a, b store.Point) bool { return a.Compare(&b) == 0 })
	}
	return nil
}

// mayName saves a request about one device from decoding the blocks of all others.
func (b *batch) mayName(p *machine.Block, decoded *block.Block, series []scan.Ref) (bool, error) {
	if slices.ContainsFunc(series, func(ref scan.Ref) bool { return ref.Device != series[0].Device }) {
		return true, nil
	}
	if len(series) == 0 {
		return false, nil
	}
	return b.machine.Names(p, decoded, series[0].Device)
}

// read is Readings for series of the batch. Readings that were flushed since collect are in both parts, and merge drops one.
func (b *batch) read(ctx context.Context, plain []store.Query) (_ [][]store.Point, err error) {
	queries := slices.Clone(plain)
	for i := range queries {
		q := &queries[i]
		gone, _ := b.deletion(q.Device)
		q.Since, q.Deleted = gone.Received, b.deletedRanges(q).Ref()
		if q.Required, err = b.required(ctx, q.Device); err != nil {
			return nil, err
		}
	}
	points, ok, err := b.stored(ctx, queries)
	if err != nil {
		b.flushed.check(err)
		return nil, fmt.Errorf("read stored rows of shard %d: %w", b.shard, err)
	}
	if !ok {
		return readEach(plain, func(q store.Query) ([]store.Point, error) { return b.Readings(ctx, q) })
	}
	for i, q := range queries {
		var fresh []store.Point
		for _, p := range b.fresh[scan.Ref{Device: q.Device, Sensor: q.Sensor}].points {
			if q.Matches(&p) {
				fresh = append(fresh, p)
			}
		}
		if q.Desc {
			slices.Reverse(fresh)
		}
		if points[i], err = b.withTiered(ctx, q, merge(points[i], fresh, &q)); err != nil {
			return nil, err
		}
	}
	return points, b.addEarlier(ctx, queries, points)
}

func readEach(queries []store.Query, read func(store.Query) ([]store.Point, error)) (points [][]store.Point, err error) {
	points = make([][]store.Point, len(queries))
	for i, q := range queries {
		if points[i], err = read(q); err != nil {
			return nil, err
		}
	}
	return points, nil
}

// stored asks the store. ok is false if it is a database that has lost rows which only retained blocks have.
func (b *batch) stored(ctx context.Context, queries []store.Query) (points [][]store.Point, ok bool, err error) {
	u, have := &b.unflushed, telemetry.Watermarks{}
	isLocal, isShared := b.local != nil, b.shared != nil
	switch resumes := len(queries) == 1 && queries[0].After != nil; { // a further page of one series
	case isLocal && resumes:
		points = make([][]store.Point, 1)
		points[0], _, err = b.local.Read(ctx, b.shard, u.Durable, queries[0])
	case isLocal:
		points, err = b.local.ReadMany(ctx, b.shard, u.Durable, queries)
	case isShared && resumes:
		points = make([][]store.Point, 1)
		points[0], have, err = b.shared.Read(ctx, b.shard, queries[0])
	case isShared:
		points, have, err = b.shared.ReadMany(ctx, b.shard, queries)
	}
	return points, isLocal || isShared && have.Low() >= u.Durable && have.To[telemetry.LaneLate] >= u.Watermarks.To[telemetry.LaneLate], err
}

// earlierAtOnce series are requested from an earlier shard at a time, which keeps its response to a few MiB.
const earlierAtOnce = 32

// addEarlier is withEarlier for many queries.
func (b *batch) addEarlier(ctx context.Context, queries []store.Query, points [][]store.Point) error {
	byShard := map[telemetry.ShardID][]int{}
	for i, q := range queries {
		for _, id := range b.earlier(q.Device) {
			byShard[id] = append(byShard[id], i)
		}
	}
	for id, all := range byShard {
		for positions := range slices.Chunk(all, earlierAtOnce) {
			var some []store.Query
			for _, i := range positions {
				some = append(some, queries[i])
			}
			more, err := b.Others.ReadingsOfMany(ctx, id, some)
			if err != nil {
				return errEarlier(id, err)
			}
			for n, i := range positions {
				points[i] = merge(more[n], points[i], &queries[i])
			}
		}
	}
	return nil
}
