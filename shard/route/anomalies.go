package route

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// anomaliesPerShardMin lets ordinary pages take one request, however they are spread over the shards.
const anomaliesPerShardMin = 256

// Anomalies lists anomalies of all shards, newest first. A node answers for all its shards in one frame, so each shard is asked
// for twice its share of the limit, and again if that is not enough.
func (r *Router) Anomalies(ctx context.Context, f anomalies.Filter) ([]telemetry.Anomaly, error) {
	limit := f.Limit
	var some []telemetry.ShardID // those of a device need no other shard; an alert group has parts in all
	if f.ID == "" && f.Device != "" && !strings.HasPrefix(f.Device, anomalies.GroupOf("")) {
		home, err := r.shardOf(f.Device)
		if err != nil {
			return nil, err
		}
		some = append(some, home)
	}
	if f.ID == "" && len(some) == 0 {
		share := limit / int(max(1, r.dir.Shards()/2))
		f.Limit = min(limit, max(anomaliesPerShardMin, share))
	}
	var all []telemetry.Anomaly
	for {
		page, last, err := r.anomalyPage(ctx, f, some)
		if err != nil {
			return nil, err
		}
		// Pending anomalies have no cursor: the caller settles them, and asks again.
		complete := last == nil || f.Limit == limit || f.PendingBefore != 0
		if !complete {
			page = slices.DeleteFunc(page, func(a telemetry.Anomaly) bool { return anomalies.NewestFirst(a, *last) >= 0 })
		}
		all = append(all, page...)
		switch {
		case complete || len(all) >= limit:
			return all[:within(limit, len(all))], nil
		case len(page) == 0: // a shard's whole list has one position, which no cursor can divide
			f.Limit = limit
		default:
			f.AfterTime = page[len(page)-1].Opened
			f.AfterID = page[len(page)-1].ID
		}
	}
}

// anomalyPage merges the lists of the shards. If some have reached the limit, the page is complete only before last.
func (r *Router) anomalyPage(
	ctx context.Context, f anomalies.Filter, some []telemetry.ShardID,
) (page []telemetry.Anomaly, last *telemetry.Anomaly, err error) {
	request, err := json.Marshal(f)
	if err != nil {
		return nil, nil, err
	}
	parts, err := r.QueryAll(ctx, anomalies.Kind, request, some...)
	if err != nil {
		return nil, nil, err
	}
	for id, part := range parts {
		var list []telemetry.Anomaly
		if err := json.Unmarshal(part, &list); err != nil {
			return nil, nil, fmt.Errorf("decode anomalies of shard %d: %w", id, err)
		}
		page = append(page, list...)
		if len(list) == 0 || len(list) < f.Limit {
			continue
		}
		if oldest := slices.MaxFunc(list, anomalies.NewestFirst); last == nil || anomalies.NewestFirst(oldest, *last) < 0 {
			last = &oldest
		}
	}
	slices.SortFunc(page, anomalies.NewestFirst)
	return page, last, nil
}
