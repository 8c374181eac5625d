package engine

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

const testShards = 3

// memoryCluster runs the shards' part of a query on readings in memory. Requests and responses pass through their encodings.
type memoryCluster struct {
	shards  [testShards]inventory
	stored  map[string][]scan.Series                       // by device
	before  func(context.Context, telemetry.ShardID) error // called by each request
	unsplit bool                                           // the shards answer like those of the previous release
	worker  *Worker

	requests, scans, responseBytes atomic.Int64
}

type inventory struct {
	devices []pushdown.Device
	byID    map[string]int
}

func (v *inventory) ScanDevices(buf []pushdown.Device, cursor uint32) ([]pushdown.Device, uint32) {
	end := min(int(cursor)+10, len(v.devices))
	return append(buf[:0], v.devices[cursor:end]...), uint32(end % max(len(v.devices), 1))
}

func (v *inventory) FindDevice(buf []pushdown.Device, id string) []pushdown.Device {
	if i, ok := v.byID[id]; ok {
		return append(buf[:0], v.devices[i])
	}
	return nil
}

func (c *memoryCluster) engine(limits Limits) *Engine {
	c.worker = NewWorker(slog.New(slog.DiscardHandler), limits)
	return New(slog.New(slog.DiscardHandler), limits, c)
}

// device returns a device, which it adds if necessary.
func (c *memoryCluster) device(id string) *pushdown.Device {
	v := &c.shards[telemetry.ShardOf(id, testShards)]
	if v.byID == nil {
		v.byID = map[string]int{}
	}
	if _, ok := v.byID[id]; !ok {
		v.byID[id] = len(v.devices)
		v.devices = append(v.devices, pushdown.Device{ID: id})
	}
	return &v.devices[v.byID[id]]
}

// add adds a series whose values are 1, 2, 3, ... at ascending times in milliseconds.
func (c *memoryCluster) add(id, sensor string, times ...int64) {
	c.addValues(id, sensor, times, func(i int) float64 { return float64(i + 1) })
}

func (c *memoryCluster) addValues(id, sensor string, times []int64, value func(i int) float64) {
	if c.stored == nil {
		c.stored = map[string][]scan.Series{}
	}
	s := scan.Series{Name: sensor}
	for i, t := range times {
		s.Times = append(s.Times, t*1000)
		s.Values = append(s.Values, value(i))
	}
	c.stored[id] = append(c.stored[id], s)
	d, last := c.device(id), len(times)-1
	d.Newest = max(d.Newest, times[last])
	if !d.Full {
		d.Sensors = append(d.Sensors, pushdown.Sensor{Name: sensor, Known: true, Time: times[last], Value: s.Values[last]})
		d.Full = len(d.Sensors) == device.SeriesMax
	}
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
	page, err := pushdown.List(ctx, c.shard(id), r)
	if err != nil {
		return nil, err
	}
	return pushdown.DecodeListResponse(page.Append(nil))
}

func (c *memoryCluster) ReadSamples(ctx context.Context, id telemetry.ShardID, r *pushdown.SampleRequest) ([][]pushdown.Sample, error) {
	if err := c.begin(ctx, id); err != nil {
		return nil, err
	}
	r, err := pushdown.DecodeSampleRequest(r.Append(nil))
	if err != nil {
		return nil, err
	}
	page, err := pushdown.Read(ctx, c, r)
	if err != nil {
		return nil, err
	}
	return pushdown.DecodeSamples(pushdown.AppendSamples(nil, page))
}

func (c *memoryCluster) EvaluateOnShard(ctx context.Context, id telemetry.ShardID, request []byte, use func([]byte) error) error {
	if c.unsplit {
		return pushdown.ErrUnsupported
	}
	if err := c.begin(ctx, id); err != nil {
		return err
	}
	frames, err := c.worker.Evaluate(ctx, c.shard(id), request, func(context.Context, []string) (func(), error) { return func() {}, nil })
	for i := 0; i < len(frames) && err == nil; i++ {
		c.responseBytes.Add(int64(len(frames[i])))
		err = use(frames[i])
	}
	return err
}

func (c *memoryCluster) shard(id telemetry.ShardID) pushdown.Shard {
	return pushdown.Shard{Inventory: &c.shards[id], Source: c}
}

func (c *memoryCluster) Scan(_ context.Context, r *scan.Request, visit func(*scan.Slice) error) error {
	c.scans.Add(1)
	var slice scan.Slice
	for position, id := range r.Devices {
		slice.Device, slice.Series = position, slice.Series[:0]
		for _, s := range c.stored[id] {
			if !r.Selects(s.Name) {
				continue
			}
			lo, hi := s.Within(0, len(s.Times), r.From, r.To)
			s.Times, s.Values = s.Times[lo:hi], s.Values[lo:hi]
			s.Summaries = slices.DeleteFunc(slices.Clone(s.Summaries), func(x scan.Summary) bool {
				return !r.Rollups || store.HourOf(x.LastTime) >= r.To || store.HourOf(x.LastTime)+hour*1000 <= r.From
			})
			if lo < hi || len(s.Summaries) > 0 {
				slice.Series = append(slice.Series, s)
			}
		}
		if len(slice.Series) == 0 {
			continue
		}
		if err := visit(&slice); err != nil {
			return err
		}
	}
	return nil
}
