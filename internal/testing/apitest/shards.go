package apitest

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/shard/query/devicescan"
	"github.com/sluice-iot/sluice/shard/query/export"
	"github.com/sluice-iot/sluice/shard/query/querymem"
	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// shardCount is more than one, so that every query merges streams.
const shardCount = 3

// smallQueries share the memory for buckets, as on a node.
const smallQueries = 16

// shards implements aggregate.Cluster and export.Cluster with the code that runs on the leaders of a node.
type shards struct {
	reader server.Reader
	memory *querymem.Pool
}

func (s shards) WithShards(_ context.Context, query func(uint32) error) error {
	return query(shardCount)
}

func (s shards) readings(ctx context.Context, q store.Query) ([]store.Point, error) {
	points, err := s.reader.Readings(ctx, q)
	if errors.Is(err, v1.ErrNotFound) {
		return nil, nil
	}
	return points, err
}

func (s shards) open(ctx context.Context, id telemetry.ShardID) *shard {
	return &shard{
		Source:  s.readings,
		id:      id,
		devices: map[string]v1.Device{},
		list:    func(q server.DeviceQuery) ([]v1.Device, error) { return s.reader.Devices(ctx, q) },
	}
}

func (s shards) StreamBuckets(ctx context.Context, id telemetry.ShardID, request []byte, use func([]byte) error) error {
	source := s.open(ctx, id)
	leader := aggregate.Shard{Devices: bucketDevices{source}, Source: source}
	memory := s.memory.Open()
	frames, err := leader.Serve(ctx, request, memory)
	memory.Close()
	for i := 0; i < len(frames) && err == nil; i++ {
		err = use(frames[i])
	}
	return err
}

func (s shards) OpenExport(ctx context.Context, id telemetry.ShardID, request []byte) (*stream.Reader, error) {
	return record(func(write func([]byte) error) error { return export.Serve(ctx, s.open(ctx, id), request, write) })
}

func (s shards) OpenAttributeNames(ctx context.Context, id telemetry.ShardID, request []byte) (*stream.Reader, error) {
	return record(func(write func([]byte) error) error { return export.ServeNames(ctx, s.open(ctx, id), request, write) })
}

// record returns a stream of the frames of a query, which ends with its error.
func record(query func(write func([]byte) error) error) (*stream.Reader, error) {
	response := wire.AppendUint(nil, 1)
	err := query(func(frame []byte) error {
		response = wire.AppendString(response, frame)
		return nil
	})
	return stream.NewReader(streamEnd{err}, response)
}

type streamEnd struct{ err error }

func (e streamEnd) Poll(context.Context, uint64) ([]byte, error) {
	return wire.AppendUint(nil, 0), e.err
}
func (streamEnd) Cancel(uint64) {}

// shard implements export.Shard for one request.
type shard struct {
	devicescan.Source
	id      telemetry.ShardID
	list    func(server.DeviceQuery) ([]v1.Device, error)
	devices map[string]v1.Device // those that Select has returned
}

func (s *shard) Select(ids []string, where string, now int64) (selected []string, err error) {
	found, err := s.list(server.DeviceQuery{IDs: ids, Where: where, Now: now, Latest: true, Limit: math.MaxInt32})
	for _, d := range found {
		if telemetry.ShardOf(d.ID, shardCount) == s.id {
			s.devices[d.ID] = d
			selected = append(selected, d.ID)
		}
	}
	return selected, err
}

func (s *shard) EachAttribute(ids []string, visit func(device int, name, value string, state bool)) {
	for i, id := range ids {
		attributes := s.devices[id].Attributes
		for _, name := range slices.Sorted(maps.Keys(attributes)) {
			visit(i, name, attributes[name], false)
		}
	}
}

// bucketDevices implements aggregate.Devices.
type bucketDevices struct{ shard *shard }

func (b bucketDevices) Select(_ context.Context, s aggregate.Selection, after string, limit int) ([]string, error) {
	ids, err := b.shard.Select(s.IDs, s.Where, s.Now)
	ids = slices.DeleteFunc(ids, func(id string) bool { return id <= after })
	return ids[:min(len(ids), limit)], err
}

func (b bucketDevices) Sensors(_ context.Context, ids []string, visit func(int, []string, []string, bool)) error {
	if _, err := b.shard.Select(ids, "", 0); err != nil {
		return err
	}
	for i, id := range ids {
		d := b.shard.devices[id]
		var names []string
		for _, reading := range slices.Concat(d.Latest, d.States) {
			names = append(names, reading.Sensor)
		}
		slices.Sort(names)
		var numeric []string
		for _, reading := range d.Latest {
			numeric = append(numeric, reading.Sensor)
		}
		slices.Sort(numeric)
		visit(i, slices.Compact(names), numeric, true)
	}
	return nil
}

func (b bucketDevices) Attributes(_ context.Context, ids, names []string, _ bool, visit func(int, int64, []string)) error {
	values := make([]string, len(names))
	for i, id := range ids {
		for n, name := range names {
			values[n] = b.shard.devices[id].Attributes[name]
		}
		visit(i, math.MinInt64, values)
	}
	return nil
}

// SetReader makes a backend read from r, including its streams of buckets and exports.
func SetReader(b *server.Backend, r server.Reader) {
	b.Reader = r
	streams := shards{r, querymem.NewPool(querymem.DefaultBytes, smallQueries)}
	b.Buckets = streams
	b.Exports = streams
}
