package route

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// Devices lists devices of all shards in the order of q.Sort, or in ascending order of their IDs.
func (r *Router) Devices(ctx context.Context, q machine.DeviceQuery) ([]machine.Device, error) {
	switch {
	case len(q.IDs) > 0:
		return r.namedDevices(ctx, q)
	case q.Sort != "":
		return r.sortedDevices(ctx, q)
	}
	return r.devicesByID(ctx, q)
}

func compareDevices(a, b *machine.Device) int {
	return cmp.Or(strings.Compare(a.Position, b.Position), strings.Compare(a.ID, b.ID))
}

// askDevices merges the lists of the shards. If any list reaches the limit, end is the smallest last ID of those lists.
func (r *Router) askDevices(ctx context.Context, q machine.DeviceQuery, shards ...telemetry.ShardID) (all []machine.Device, end string, _ error) {
	request, err := json.Marshal(q)
	if err != nil {
		return nil, "", err
	}
	parts, err := r.QueryAll(ctx, machine.Devices, request, shards...)
	if err != nil {
		return nil, "", err
	}
	var order []*machine.Device // a Device is too large to be moved while sorting
	for id, part := range parts {
		list := make([]machine.Device, 0, bytes.Count(part, []byte(`{"ID":`)))
		if err := json.Unmarshal(part, &list); err != nil {
			return nil, "", fmt.Errorf("decode devices of shard %d: %w", id, err)
		}
		if n := len(list); n > 0 && n >= q.Limit && (end == "" || list[n-1].ID < end) {
			end = list[n-1].ID
		}
		for i := range list {
			order = append(order, &list[i])
		}
	}
	slices.SortFunc(order, compareDevices)
	all = slices.Grow(all, len(order))
	for _, d := range order {
		all = append(all, *d)
	}
	return all, end, nil
}

// namedDevices needs only the shards of q.IDs to be available.
func (r *Router) namedDevices(ctx context.Context, q machine.DeviceQuery) ([]machine.Device, error) {
	var shards []telemetry.ShardID
	for _, id := range q.IDs {
		home, err := r.shardOf(id)
		if err != nil {
			return nil, err
		}
		shards = append(shards, home)
	}
	found, _, err := r.askDevices(ctx, q, shards...)
	return found, err
}

// devicesByID first asks each shard only for its share of a page, so that the cost does not grow with the number of shards.
// IDs are hashed, so a margin of five standard deviations nearly always suffices.
func (r *Router) devicesByID(ctx context.Context, q machine.DeviceQuery) ([]machine.Device, error) {
	share := q
	mean := float64(q.Limit)/float64(max(1, r.dir.Shards())) + 1
	if enough := mean + 5*math.Sqrt(mean); enough < float64(q.Limit) {
		share.Limit = int(enough)
	}
	found, end, err := r.askDevices(ctx, share)
	if end != "" && (len(found) < q.Limit || found[max(0, q.Limit-1)].ID > end) {
		found, _, err = r.askDevices(ctx, q)
	}
	return found[:within(q.Limit, len(found))], err
}

func (r *Router) sortedDevices(ctx context.Context, q machine.DeviceQuery) ([]machine.Device, error) {
	found, _, err := r.askDevices(ctx, q)
	return found[:within(q.Limit, len(found))], err
}
