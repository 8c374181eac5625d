package route

import (
	"context"

	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// StreamBuckets implements aggregate.Cluster.
func (r *Router) StreamBuckets(ctx context.Context, id telemetry.ShardID, request []byte, use func(frame []byte) error) error {
	return r.EachFrame(ctx, id, rpc.StreamBuckets, request, use)
}
