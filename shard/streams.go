package shard

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query"
	"github.com/sluice-iot/sluice/shard/query/export"
	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/rangecache"
	"github.com/sluice-iot/sluice/telemetry"
)

// Stream is a request that a feature answers with frames, after the shard has proved its leadership.
type Stream struct {
	Request []byte
	Machine machine.Viewer // the caller applies it to Rows
	Rows    *query.Reader
	// Write sends a frame, and may wait for the client.
	Write func(frame []byte) error
	// Admit waits for the turn of a query that reads so many devices. The turn must end before Write is called.
	Admit func(ctx context.Context, devices int) (release func(), err error)
}

// streamQuery is a request that a shard answers with frames.
type streamQuery struct {
	*Shard
	host    *Host
	request []byte
	out     *stream.Writer
	turn    queryTurn
	viewer  machine.Viewer
}

// run is called after the proof of leadership.
func (q *streamQuery) run(ctx context.Context, kind rpc.StreamKind) error {
	ctx = rangecache.BeforeRequest(ctx, func(ctx context.Context) error { return q.turn.enterTier(ctx, q.host.tierQueries) })
	switch kind {
	case rpc.StreamAttributes:
		return export.ServeNames(ctx, exportShard{q.viewer.Limit(q.rows), q.viewer}, q.request, q.out.Write)
	case rpc.StreamExport:
		return export.Serve(ctx, exportShard{q.viewer.Limit(q.rows), q.viewer}, q.request, q.out.Write)
	case rpc.StreamBuckets:
		return q.buckets(ctx)
	case rpc.StreamScan:
		return q.rows.ServeScan(ctx, q.request, q.out.Write)
	case rpc.StreamPromQL:
		return q.promQL(ctx)
	}
	serve := q.host.deps.Streams[kind]
	if serve == nil {
		return fmt.Errorf("stream %q: %w", kind, rpc.ErrVersion)
	}
	return serve(ctx, Stream{Request: q.request, Machine: q.viewer, Rows: q.rows, Write: q.out.Write, Admit: q.admit})
}

func (h *Host) respondStream(ctx context.Context, id telemetry.ShardID, method byte, body []byte, viewer []string) ([]byte, error) {
	in := wire.NewReader(body)
	switch method {
	case rpc.PollStream:
		return h.streams.Poll(ctx, in.Uint())
	case rpc.CancelStream:
		h.streams.Cancel(in.Uint())
		return nil, nil
	}
	s, ok := h.Shard(id)
	if !ok {
		return nil, &rpc.NotLeaderError{Shard: id}
	}
	kind, request := rpc.StreamKind(in.Byte()), append([]byte(nil), in.Rest()...)
	return h.streams.Open(ctx, func(ctx context.Context, out *stream.Writer) error {
		q := &streamQuery{Shard: s, host: h, request: request, out: out, viewer: s.machine.For(viewer)}
		_, err := read(ctx, s, func() (none struct{}, err error) {
			if !out.Restart() {
				return none, store.ErrUnclaimed
			}
			return none, q.run(ctx, kind)
		})
		return err
	})
}
