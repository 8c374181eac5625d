package route

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// WithLayout implements history.Cluster.
func (r *Router) WithLayout(ctx context.Context, read func(shards, groups uint32) error) error {
	_, err := look(ctx, &r.fence, func() (none struct{}, err error) {
		shards := r.dir.Shards()
		if shards == 0 {
			return none, fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
		}
		return none, read(shards, r.dir.Groups())
	})
	return err
}

// AskAlerts implements history.Cluster.
func (r *Router) AskAlerts(ctx context.Context, shard telemetry.ShardID, request []byte, use func([]byte) error) error {
	return r.EachFrame(ctx, shard, rpc.StreamAlerts, request, use)
}

// AcknowledgeAll implements history.Cluster.
func (r *Router) AcknowledgeAll(ctx context.Context, list []telemetry.Anomaly, user string) ([]anomalies.Outcome, error) {
	return r.postToShards(ctx, func(part []telemetry.Anomaly) []byte { return anomalies.AcknowledgeAll(part, user) }, list)
}

// NormalAll marks alerts as normal, or with undo unmutes their rules.
func (r *Router) NormalAll(ctx context.Context, list []telemetry.Anomaly, undo bool) ([]anomalies.Outcome, error) {
	return r.postToShards(ctx, func(part []telemetry.Anomaly) []byte { return anomalies.NormalAll(part, undo) }, list)
}
