package shard

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/query/export"
	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/rangecache"
	"github.com/sluice-iot/sluice/telemetry"
)

// streamQuery is a request that a shard answers with frames.
type streamQuery struct {
	*Shard
	host    *Host
	request []byte
	out     *stream.Writer
	turn    queryTurn
}

// run is called after the proof of leadership.
func (q *streamQuery) run(ctx context.Context, kind rpc.StreamKind) error {
	ctx = rangecache.BeforeRequest(ctx, func(ctx context.Context) error { return q.turn.enterTier(ctx, q.host.tierQueries) })
	switch kind {
	case rpc.StreamAlerts:
		return q.rows.ServeAlerts(ctx, q.request, q.out.Write)
	case rpc.StreamAttributes:
		return export.ServeNames(ctx, exportShard{q.rows, q.machine}, q.request, q.out.Write)
	case rpc.StreamExport:
		return export.Serve(ctx, exportShard{q.rows, q.machine}, q.request, q.out.Write)
	case rpc.StreamBacktest:
		return q.backtest(ctx)
	case rpc.StreamBuckets:
		return q.buckets(ctx)
	case rpc.StreamScan:
		return q.rows.ServeScan(ctx, q.request, q.out.Write)
	case rpc.StreamPromQL:
		return q.promQL(ctx)
	default:
		return fmt.Errorf("stream %q: %w", kind, rpc.ErrVersion)
	}
}

func (h *Host) respondStream(ctx context.Context, id telemetry.ShardID, method byte, body []byte) ([]byte, error) {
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
		q := &streamQuery{Shard: s, host: h, request: request, out: out}
		_, err := read(ctx, s, func() (none struct{}, err error) {
			if !out.Restart() {
				return none, store.ErrUnclaimed
			}
			return none, q.run(ctx, kind)
		})
		return err
	})
}
