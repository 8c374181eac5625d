package route

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// promQLTimeout applies to a request whose context has no deadline.
const promQLTimeout = time.Minute

// WithShards calls a query of several requests with the number of shards. It returns ErrResizing if devices may have moved between
// the requests.
func (r *Router) WithShards(ctx context.Context, query func(shards uint32) error) error {
	_, err := look(ctx, &r.fence, func() (struct{}, error) {
		shards := r.dir.Shards()
		if shards == 0 {
			return struct{}{}, fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
		}
		return struct{}{}, query(shards)
	})
	return err
}

// EvaluateOnShard passes the frames of a shard's part of a PromQL query to use.
func (r *Router) EvaluateOnShard(ctx context.Context, id telemetry.ShardID, request []byte, use func(frame []byte) error) error {
	return r.EachFrame(ctx, id, rpc.StreamPromQL, request, use)
}

// ListSeries returns a page of a shard's matching series, label names or label values.
func (r *Router) ListSeries(ctx context.Context, id telemetry.ShardID, request *pushdown.ListRequest) (*pushdown.ListResponse, error) {
	b, err := r.ask(ctx, id, 0, request.Append(promQLHeader(ctx, rpc.Series)))
	if err != nil {
		return nil, err
	}
	return pushdown.DecodeListResponse(b)
}

// ReadSamples returns the samples of one or more of the first series of a request.
func (r *Router) ReadSamples(ctx context.Context, id telemetry.ShardID, request *pushdown.SampleRequest) ([][]pushdown.Sample, error) {
	b, err := r.ask(ctx, id, 0, request.Append(promQLHeader(ctx, rpc.Samples)))
	if err != nil {
		return nil, err
	}
	return pushdown.DecodeSamples(b)
}

// promQLHeader tells the shard when to give up. That is just after the caller, which therefore reports its own timeout.
func promQLHeader(ctx context.Context, method byte) []byte {
	left := promQLTimeout
	if deadline, ok := ctx.Deadline(); ok {
		left = max(time.Until(deadline), 0)
	}
	return wire.AppendUint([]byte{method}, uint64(left.Milliseconds()+1))
}
