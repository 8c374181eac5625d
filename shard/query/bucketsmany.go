package query

import (
	"context"
	"errors"
	"maps"
	"slices"
	"unique"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// freshPointsMax bounds the unflushed readings of one statement. Devices with further ones are skipped.
const freshPointsMax = 256 << 10

// ForBuckets returns the shard as package aggregate reads it.
func (r *Reader) ForBuckets() *aggregate.Shard {
	s := r.machine.AggregateShard(r)
	if r.local == nil {
		s.Buckets = r.Buckets
		s.BucketsOfMany = r.untieredBuckets
	}
	return s
}

func (r *Reader) bucketsOfMany(ctx context.Context, q *store.AggregateMany) ([]store.DeviceBuckets, error) {
	required := store.Required{}
	for _, positions := range r.machine.EarlierOf(q.Devices) {
		more, err := r.required(ctx, q.Devices[positions[0]])
		if err != nil {
			return nil, err
		}
		if more != nil {
			maps.Copy(required, *more)
		}
	}
	for range sharedTries {
		u, followed := r.machine.Unflushed(), r.Followed.Load()
		out, err := r.shared.AggregateMany(ctx, r.shard, q, &required, func(have telemetry.Watermarks) ([]store.Fresh, error) {
			blocks, ok := r.machine.Behind(u, have)
			if !ok {
				return nil, errAhead
			}
			fresh, err := r.pendingOfDevices(blocks, have, q)
			r.doubtDeleted(q.Devices, fresh, min(followed, have.Low()))
			return fresh, err
		})
		if !errors.Is(err, errAhead) {
			r.flushed.check(err)
			return out, err
		}
	}
	return nil, errAhead
}

// doubtDeleted marks the devices that may still have deleted readings. The database has applied the deletions up to an index.
func (r *Reader) doubtDeleted(ids []string, fresh []store.Fresh, applied uint64) {
	deleted, indexes := r.machine.DeletionsOf(ids)
	for i, d := range deleted {
		index, whole := indexes[i]
		covered := func(p store.Point) bool { return d.Covers(p.Sensor, p.Time, p.Received) }
		if whole && (index == 0 || index > applied) || len(deletedAfter(d.Ranges, applied)) > 0 || slices.ContainsFunc(fresh[i].Points, covered) {
			fresh[i].Doubtful = true
		}
	}
}

// freshPoints collects the unflushed good numbers of a query.
type freshPoints struct {
	query     *store.AggregateMany
	sensors   scan.Sensors
	positions map[string]int // of the devices
	fresh     []store.Fresh
	total     int
}

func (f *freshPoints) add(device int, p store.Point, doubtful bool) {
	switch {
	case !f.sensors.Has(p.Sensor) || telemetry.IsMarked(p.Sensor):
	case doubtful || f.total == freshPointsMax:
		f.fresh[device].Doubtful = true
	default:
		p.Sensor = unique.Make(p.Sensor).Value() // the memory of a block is reused
		f.fresh[device].Points = append(f.fresh[device].Points, p)
		f.total++
	}
}

// pendingOfDevices returns the good numbers that a database with these watermarks lacks.
func (r *Reader) pendingOfDevices(blocks machine.Blocks, have telemetry.Watermarks, q *store.AggregateMany) ([]store.Fresh, error) {
	f := freshPoints{query: q, sensors: scan.Sensors{Names: q.Sensors}, fresh: make([]store.Fresh, len(q.Devices))}
	f.positions = make(map[string]int, len(q.Devices))
	for i, id := range q.Devices {
		f.positions[id] = i
	}
	runs := r.runsAfter(have)
	if err := f.addRuns(runs); err != nil {
		return f.fresh, err
	}
	var b block.Block
	for p := range blocks.All() {
		at := withRuns(have, runs, p)
		if !p.Lacks(at) {
			continue
		}
		err := r.machine.Readings(p, &b, func(e *block.Entry, reading *block.Reading, mark readings.Mark) {
			i, selected := f.positions[b.Devices[e.Device]]
			if selected && q.From <= e.Time && e.Time < q.To && !at.Has(mark.Lane, p.Index()) {
				point := store.Point{Time: e.Time, Received: e.Received, Sensor: b.Sensors[reading.Sensor], Value: reading.Value.Float64()}
				f.add(i, point, mark.Again() || at.Gap.Holds(p.Index()))
			}
		})
		if err != nil {
			return f.fresh, err
		}
	}
	return f.fresh, nil
}
