package server_test

import (
	"context"
	"errors"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/shard/query/devicescan"
	"github.com/sluice-iot/sluice/shard/query/export"
	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// lossyShard is a cluster of one shard that loses each stream after one frame.
type lossyShard struct{ devicescan.Source }

func (lossyShard) WithShards(_ context.Context, query func(uint32) error) error { return query(1) }
func (lossyShard) Select(ids []string, _ string, _ int64) ([]string, error)     { return ids, nil }
func (lossyShard) EachAttribute([]string, func(int, string, string, bool))      {}
func (lossyShard) Poll(context.Context, uint64) ([]byte, error)                 { return nil, store.ErrUnavailable }
func (lossyShard) Cancel(uint64)                                                {}

// OpenAttributeNames returns an empty stream, because the devices have no attributes.
func (lossyShard) OpenAttributeNames(context.Context, telemetry.ShardID, []byte) (*stream.Reader, error) {
	return stream.NewReader(endedStream{}, wire.AppendUint(nil, 1))
}

type endedStream struct{}

func (endedStream) Poll(context.Context, uint64) ([]byte, error) { return wire.AppendUint(nil, 0), nil }
func (endedStream) Cancel(uint64)                                {}

func (s lossyShard) OpenExport(ctx context.Context, _ telemetry.ShardID, request []byte) (*stream.Reader, error) {
	response := wire.AppendUint(nil, 0)
	err := export.Serve(ctx, s, request, func(frame []byte) error {
		response = wire.AppendString(wire.AppendUint(nil, 1), frame)
		return stream.ErrGone
	})
	if err != nil && !errors.Is(err, stream.ErrGone) {
		return nil, err
	}
	return stream.NewReader(s, response)
}

func TestExportResumesLostStreams(t *testing.T) {
	n := start(t, server.Config{}, func(b *server.Backend) { b.Exports = lossyShard{b.Reader.Readings} })
	n.cluster.InsertSeries("d", "s", 1e6, 2.5)
	n.cluster.InsertSeries("e", "t", 1e6, 7.0)
	n.wantBody("/api/v1/export?devices=d,e&attributes=", "device_id,time,sensor,value,score,quality\nd,1,s,2.5,0,0\ne,1,t,7,0,0")
}
