package route

import (
	"context"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// StreamBuckets implements aggregate.Cluster.
func (r *Router) StreamBuckets(ctx context.Context, id telemetry.ShardID, request []byte, use func(frame []byte) error) error {
	err := r.EachFrame(ctx, id, rpc.StreamBuckets, request, use)
	if errors.Is(err, rpc.ErrVersion) {
		return fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	}
	return err
}
