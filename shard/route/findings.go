package route

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// PostFindings brings findings to the shards of their devices, and returns what became of each. After an error some
// shards may have theirs; repeating it is harmless.
func (r *Router) PostFindings(ctx context.Context, list []telemetry.Anomaly) ([]anomalies.Outcome, error) {
	return r.postToShards(ctx, anomalies.Post, list)
}

// PostQuietFindings is PostFindings for imported history; see anomalies.PostQuiet.
func (r *Router) PostQuietFindings(ctx context.Context, list []telemetry.Anomaly) ([]anomalies.Outcome, error) {
	return r.postToShards(ctx, anomalies.PostQuiet, list)
}

type findingsEncoder func([]telemetry.Anomaly) []byte

func (r *Router) postToShards(ctx context.Context, encode findingsEncoder, list []telemetry.Anomaly) ([]anomalies.Outcome, error) {
	out := make([]anomalies.Outcome, len(list))
	_, err := r.fence.change(ctx, func(ctx context.Context) ([]byte, error) { // the number of shards stays meanwhile
		places := map[telemetry.ShardID][]int{}
		for i := range list {
			home, err := r.shardOf(list[i].Device)
			if err != nil {
				return nil, err
			}
			places[home] = append(places[home], i)
		}
		var all errgroup.Group
		for home, of := range places {
			all.Go(func() error { return r.postFindings(ctx, home, encode, list, of, out) })
		}
		return nil, all.Wait()
	})
	return out, err
}

func (r *Router) postFindings(ctx context.Context, home telemetry.ShardID, encode findingsEncoder, list []telemetry.Anomaly, places []int, out []anomalies.Outcome) error {
	part := make([]telemetry.Anomaly, len(places))
	for i, place := range places {
		part[i] = list[place]
	}
	response, err := r.Call(ctx, home, encode(part))
	if err != nil {
		return err
	}
	if len(response) != len(part) {
		return fmt.Errorf("shard %d was sent %d findings but returned %d outcomes", home, len(part), len(response))
	}
	for i, place := range places {
		out[place] = anomalies.Outcome(response[i])
	}
	return nil
}
