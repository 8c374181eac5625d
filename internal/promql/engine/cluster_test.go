package engine

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/sluice-iot/sluice/internal/promql/pushdown"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const testShards = 3

// memoryCluster runs the shards' part of a query on readings in memory. Requests and responses pass through their encodings.
type memoryCluster struct {
	shards          [testShards]inventory
	points          map[pushdown.Ref][]store.Point
	before          func(context.Context, telemetry.ShardID) error // called by each request
	requests, reads atomic.Int64
}

type inventory []pushdown.Device

func (v inventory) ScanDevices(_ []pushdown.Device, cursor uint32) ([]pushdown.Device, uint32) {
	end := min(int(cursor)+10, len(v))
	return slices.Clone(v[cursor:end]), uint32(end % max(len(v), 1))
}

func (v inventory) FindDevice(_ []pushdown.Device, id string) []pushdown.Device {
	for i := range v {
		if v[i].ID == id {
			return []pushdown.Device{v[i]}
		}
	}
	return nil
}

func (c *memoryCluster) engine(limits Limits) *Engine {
	return New(slog.New(slog.DiscardHandler), limits, c)
}

// device returns a device, which it adds if necessary.
func (c *memoryCluster) device(id string) *pushdown.Device {
	v := &c.shards[telemetry.ShardOf(id, testShards)]
	i := slices.IndexFunc(*v, func(d pushdown.Device) bool { return d.ID == id })
	if i < 0 {
		i, *v = len(*v), append(*v, pushdown.Device{ID: id})
	}
	return &(*v)[i]
}

// add adds a series whose values are 1, 2, 3, ... at ascending times in milliseconds.
func (c *memoryCluster) add(id, sensor string, times ...int64) {
	ref, d := pushdown.Ref{Device: id, Sensor: sensor}, c.device(id)
	if c.points == nil {
		c.points = map[pushdown.Ref][]store.Point{}
	}
	for i, t := range times {
		c.points[ref] = append(c.points[ref], store.Point{Time: t * 1000, Received: int64(i), Sensor: sensor, Value: float64(i + 1)})
	}
	d.Sensors = append(d.Sensors, pushdown.Sensor{Name: sensor, Known: true, Time: times[len(times)-1], Value: float64(len(times))})
}

func (c *memoryCluster) WithShards(_ context.Context, query func(uint32) error) error {
	return query(testShards)
}

func (c *memoryCluster) begin(ctx context.Context, id telemetry.ShardID) error {
	if c.requests.Add(1); c.before != nil {
		return c.before(ctx, id)
	}
	return nil
}

func (c *memoryCluster) ListSeries(ctx context.Context, id telemetry.ShardID, r *pushdown.ListRequest) (*pushdown.ListResponse, error) {
	if err := c.begin(ctx, id); err != nil {
		return nil, err
	}
	r, err := pushdown.DecodeListRequest(r.Append(nil))
	if err != nil {
		return nil, err
	}
	page, err := pushdown.List(ctx, c.shards[id], r)
	if err != nil {
		return nil, err
	}
	return pushdown.DecodeListResponse(page.Append(nil))
}

func (c *memoryCluster) ReadSamples(ctx context.Context, id telemetry.ShardID, r *pushdown.SampleRequest) ([]pushdown.Samples, error) {
	if err := c.begin(ctx, id); err != nil {
		return nil, err
	}
	r, err := pushdown.DecodeSampleRequest(r.Append(nil))
	if err != nil {
		return nil, err
	}
	page, err := pushdown.Read(ctx, r, c.read)
	if err != nil {
		return nil, err
	}
	return pushdown.DecodeSamples(pushdown.AppendSamples(nil, page))
}

func (c *memoryCluster) read(queries []store.Query) (out [][]store.Point, _ error) {
	c.reads.Add(1)
	for _, q := range queries {
		points := slices.DeleteFunc(slices.Clone(c.points[pushdown.Ref{Device: q.Device, Sensor: q.Sensor}]), func(p store.Point) bool { return !q.Matches(&p) })
		if q.Desc {
			slices.Reverse(points)
		}
		out = append(out, points[:min(len(points), q.Limit)])
	}
	return out, nil
}
