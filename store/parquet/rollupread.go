package parquet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// errRolledAhead refuses to add unflushed readings to rollups that may contain them. It lasts until a restarted replica has
// repeated its flushes.
var errRolledAhead = fmt.Errorf("the replica is catching up with its store: %w", store.ErrUnavailable)

// withRollups adds the rollups of some files to the buckets of their readings. fresh says that the buckets include readings of
// entries after upTo. A rollup that the query would have to divide is a store.ErrRolledUp.
func (s *Store) withRollups(ctx context.Context, list []store.Segment, upTo uint64, q *store.Aggregate, fresh bool, buckets []store.Bucket) ([]store.Bucket, error) {
	from := q.From
	if q.After != nil {
		from = max(from, q.After.Start)
	}
	for i := range list {
		seg := &list[i]
		if !seg.Rolled || seg.Rows == 0 {
			continue
		}
		r := rollupReader{query: q, from: store.HourOf(from), to: q.To}
		if n := len(buckets); n >= q.Limit { // later buckets are on another page
			r.to = min(r.to, buckets[n-1].Start+q.StepMicros)
		}
		if !r.wants(seg.MinTime, seg.MaxTime) {
			continue
		}
		if _, _, ok := s.timesIn(seg, []string{q.Device}, r.from, r.to); !ok {
			continue
		}
		if err := s.readRollups(ctx, seg, &r); err != nil {
			return nil, err
		}
		if len(r.found) > 0 && fresh && seg.To > upTo {
			return nil, errRolledAhead
		}
		found := slices.SortedFunc(maps.Values(r.found), func(a, b store.Bucket) int { return a.Compare(&b) })
		buckets = store.MergeBuckets(buckets, found, q.Limit)
	}
	return buckets, nil
}

// rollupReader makes buckets of the rollups in one file.
type rollupReader struct {
	query    *store.Aggregate
	from, to int64 // hours that begin in this range count
	found    map[bucketKey]store.Bucket
}

type bucketKey struct {
	start  int64
	sensor string
}

func (r *rollupReader) wants(minTime, maxTime int64) bool {
	return maxTime >= r.from && store.HourOf(minTime) < r.to
}

func (s *Store) readRollups(ctx context.Context, seg *store.Segment, r *rollupReader) error {
	f, err := s.file(ctx, seg)
	if err != nil {
		return err
	}
	defer f.release()
	d, q := s.decoder(), r.query
	defer s.decoders.Put(d)
	r.found = map[bucketKey]store.Bucket{}
	for gi := range f.groups {
		g := &f.groups[gi]
		for page := range g.pages {
			p := &g.pages[page]
			if q.Device < p.minDevice || q.Device > p.maxDevice || !r.wants(p.minTime, p.maxTime) {
				continue
			}
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := r.page(d, f, g, page); errors.Is(err, store.ErrRolledUp) {
				return err
			} else if err != nil {
				return s.corrupt(seg, fmt.Errorf("row group %d page %d: %w", gi, page, err))
			}
		}
	}
	return nil
}

func (r *rollupReader) page(d *decoder, f *segmentFile, g *rowGroup, page int) error {
	lo, hi, err := d.deviceRows(f, g, page, r.query.Device)
	if err != nil || lo == hi {
		return err
	}
	names, err := d.strings(f, g, colSensor)
	if err != nil {
		return fmt.Errorf("sensors: %w", err)
	}
	numbers, err := d.numberDicts(f, g)
	if err != nil {
		return err
	}
	if d.times, err = d.timestamps(f, g, colTime, page, d.times); err != nil {
		return fmt.Errorf("time: %w", err)
	}
	if d.sensors, err = d.dictNumbers(f, g, colSensor, page, len(names), d.sensors); err != nil {
		return fmt.Errorf("sensor: %w", err)
	}
	if err := d.numberColumns(f, g, page, &numbers); err != nil {
		return err
	}
	for end := lo; lo < hi; lo = end {
		for end < hi && d.sensors[end] == d.sensors[lo] {
			end++
		}
		name := names[d.sensors[lo]]
		sensor := strings.Clone(telemetry.SensorOf(name))
		if !telemetry.IsRollup(name) || r.query.Sensor != "" && r.query.Sensor != sensor {
			continue
		}
		for i := lo; i < end; i++ {
			if err := r.add(sensor, name[len(sensor):], d.times[i], d.received[i], d.values[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// add takes a row of a rollup. Its values sort before its count and sum.
func (r *rollupReader) add(sensor, suffix string, at, received int64, value float64) error {
	q := r.query
	if suffix != telemetry.RollupValue && suffix != telemetry.RollupCount && suffix != telemetry.RollupSum {
		return nil
	}
	if !r.wants(at, at) || q.Since != 0 && received <= q.Since || q.Deleted.List().Covers(sensor, at, received) {
		return nil
	}
	if !q.UsesRollup(at) {
		return store.RolledUp(q.Device, sensor, at)
	}
	if !q.Matches(at, sensor) {
		return nil
	}
	key := bucketKey{q.BucketOf(at), sensor}
	b, ok := r.found[key]
	switch {
	case suffix == telemetry.RollupValue:
		b.Start, b.Sensor = key.start, sensor
		b.Add(at, value)
	case !ok:
		return nil
	case suffix == telemetry.RollupCount:
		b.Count += uint64(value)
	default:
		b.Sum += value
	}
	r.found[key] = b
	return nil
}
