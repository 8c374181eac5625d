package route

import (
	"context"
	"errors"

	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// Maintain says that nothing of a device is an anomaly until a time, in
// microseconds of receipt; one that has passed ends a maintenance. ErrNotFound
// when the device is not known.
func (r *Router) Maintain(ctx context.Context, device string, until int64) error {
	return r.CallDevice(ctx, device, anomalies.Maintain(device, until))
}

// CallDevice is Call for the shard of a device, which a resize does not change meanwhile.
func (r *Router) CallDevice(ctx context.Context, device string, request []byte) error {
	_, err := r.fence.change(ctx, func(ctx context.Context) ([]byte, error) {
		id, err := r.shardOf(device)
		if err != nil {
			return nil, err
		}
		return r.Call(ctx, id, request)
	})
	return err
}

// Detections are the settings of the detectors as the leaders of all shards have them, by number.
func (r *Router) Detections(ctx context.Context) ([]detection.Shard, error) {
	if _, err := r.shardOf(""); err != nil {
		return nil, err
	}
	views, err := r.Status(ctx, false)
	if err != nil {
		return nil, err
	}
	out, terms := make([]detection.Shard, r.dir.Shards()), make([]uint64, r.dir.Shards())
	for _, replicas := range views {
		for i := range replicas {
			st := &replicas[i]
			if !st.Ready || int(st.Shard) >= len(out) || st.Term <= terms[st.Shard] {
				continue // of two replicas that believe they lead, the later term is right
			}
			terms[st.Shard], out[st.Shard] = st.Term, detection.Shard{Has: detection.Of(st.Target, st.Ranges), Soon: st.Behind == ""}
			out[st.Shard].Has.EndAfter = st.EndAfter
			if st.Behind != "" {
				out[st.Shard].Err = errors.New(st.Behind)
			}
		}
	}
	for id := range out {
		if out[id].Has == nil {
			out[id].Err, out[id].Soon = r.leaderless(telemetry.ShardID(id), &rpc.NotLeaderError{}), r.quorum(telemetry.ShardID(id))
		}
	}
	return out, nil
}
