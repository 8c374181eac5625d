package route

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/shard/detection"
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

// Acknowledge records that a user is handling an anomaly, or withdraws that if user is empty. ErrNotFound when no shard lists it.
func (r *Router) Acknowledge(ctx context.Context, alert, user string) error {
	return r.callAnomaly(ctx, alert, anomalies.Acknowledge(alert, user))
}

// callAnomaly sends a request to the shard that lists an anomaly.
func (r *Router) callAnomaly(ctx context.Context, alert string, request []byte) error {
	err := fmt.Errorf("anomaly %q: %w", alert, device.ErrNotFound)
	finding := telemetry.SourceOf(alert) != "" || strings.HasPrefix(alert, anomalies.EdgePrefix)
	if !finding {
		home, _, ok := strings.Cut(alert, "-")
		id, bad := strconv.ParseUint(home, 10, 32)
		if !ok || bad != nil || id >= uint64(r.dir.Groups()) {
			return err
		}
		if _, err = r.Call(ctx, telemetry.ShardID(id), request); !errors.Is(err, device.ErrNotFound) {
			return err
		}
	}
	// The id names the shard that has opened it, which its device may have left; that of a finding names none.
	found, asked := r.Anomalies(ctx, anomalies.Filter{ID: alert, From: math.MinInt64, To: math.MaxInt64, Limit: 1})
	if asked != nil && finding {
		return asked
	}
	if asked != nil || len(found) == 0 || found[0].ID != alert {
		return err
	}
	_, err = r.Call(ctx, telemetry.ShardOf(found[0].Device, r.dir.Shards()), request)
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
