package api

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/query/aggregate"
	"github.com/sluice-iot/sluice/internal/query/devicescan"
	"github.com/sluice-iot/sluice/internal/query/querymem"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// fallbackDevicesMax bounds a selection in which each device costs several requests.
const fallbackDevicesMax = 250_000

// readerShard presents a Reader as a cluster of one shard, for one query. It serves while some shards cannot aggregate.
type readerShard struct {
	reader Reader
	memory *querymem.Allowance
}

func (r readerShard) WithShards(_ context.Context, query func(uint32) error) error { return query(1) }

func (r readerShard) StreamBuckets(ctx context.Context, _ telemetry.ShardID, request []byte, use func([]byte) error) error {
	shard := aggregate.Shard{
		Devices: r, NoRollups: true,
		Source: devicescan.Source(func(ctx context.Context, q store.Query) ([]store.Point, error) {
			return noneIfUnknown(r.reader.Readings(ctx, q))
		}),
		Buckets: func(ctx context.Context, q store.Aggregate) ([]store.Bucket, error) {
			return noneIfUnknown(r.reader.Buckets(ctx, q))
		},
	}
	frames, err := shard.Serve(ctx, request, r.memory)
	for i := 0; i < len(frames) && err == nil; i++ {
		err = use(frames[i])
	}
	return err
}

func (r readerShard) Select(ctx context.Context, s aggregate.Selection, after string, limit int) (ids []string, err error) {
	q := DeviceQuery{After: after, Limit: devicesListed, Where: s.Where, Now: s.Now, IDs: s.IDs, Latest: s.IDs != nil}
	for len(ids) <= fallbackDevicesMax {
		found, err := r.reader.Devices(ctx, q)
		for i := range found {
			q.After = found[i].ID
			ids = append(ids, q.After)
		}
		if err != nil || s.IDs != nil || len(found) < q.Limit || len(ids) >= limit {
			return ids[:min(len(ids), limit)], err
		}
	}
	return nil, invalid("by, top and bottom are limited to %d devices until all nodes are upgraded: narrow the selection with where", fallbackDevicesMax)
}

func (r readerShard) each(ctx context.Context, ids []string, visit func(int, *v1.Device)) error {
	for i, id := range ids {
		d, err := r.reader.Device(ctx, id)
		if err != nil && !errors.Is(err, v1.ErrNotFound) {
			return err
		}
		visit(i, &d)
	}
	return nil
}

func (r readerShard) Sensors(ctx context.Context, ids []string, visit func(int, []string, []string, bool)) error {
	return r.each(ctx, ids, func(i int, d *v1.Device) {
		var names []string
		for _, reading := range slices.Concat(d.Latest, d.States) {
			names = append(names, reading.Sensor)
		}
		slices.Sort(names)
		names = slices.Compact(names)
		visit(i, names, names, len(names) > 0 && len(d.Latest) < device.SeriesMax)
	})
}

func (r readerShard) Attributes(ctx context.Context, ids, names []string, history bool, visit func(int, int64, []string)) error {
	if history {
		return invalid("the attribute history is not recorded yet: %s", feature.Remedy)
	}
	values := make([]string, len(names))
	return r.each(ctx, ids, func(i int, d *v1.Device) {
		for n, name := range names {
			if values[n] = d.Attributes[name]; name == telemetry.FleetGroup && d.Health != nil {
				values[n] = strings.Join(d.Health.Groups, ",")
			}
		}
		visit(i, math.MinInt64, values)
	})
}

func noneIfUnknown[T any](rows []T, err error) ([]T, error) {
	if errors.Is(err, v1.ErrNotFound) {
		return nil, nil
	}
	return rows, err
}
