package route

import (
	"context"

	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// OpenExport implements export.Cluster.
func (r *Router) OpenExport(ctx context.Context, id telemetry.ShardID, request []byte) (*stream.Reader, error) {
	return r.OpenStream(ctx, id, rpc.StreamExport, request)
}

// OpenAttributeNames implements export.Cluster.
func (r *Router) OpenAttributeNames(ctx context.Context, id telemetry.ShardID, request []byte) (*stream.Reader, error) {
	return r.OpenStream(ctx, id, rpc.StreamAttributes, request)
}
