package retention

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/keeping"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Spared has the former groups of the devices that are in a period of grace.
type Spared map[string][]keeping.Former

// Shards asks the leaders of all shards, and fails unless all answer.
type Shards interface {
	QueryAll(ctx context.Context, kind device.Kind, request []byte, some ...telemetry.ShardID) (map[telemetry.ShardID][]byte, error)
}

// ReadSpared asks all shards for the devices that are in a period of grace.
func ReadSpared(ctx context.Context, shards Shards) (Spared, error) {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	parts, err := shards.QueryAll(ctx, keeping.Component, keeping.FormerQuery())
	all := Spared{}
	for _, part := range parts {
		err = cmp.Or(err, json.Unmarshal(part, &all))
	}
	if err != nil {
		return nil, fmt.Errorf("list the former groups of devices: %w", err)
	}
	return all, nil
}

// Keep returns the longest retention that a sensor of a device has in its former groups, or 0.
func (s Spared) Keep(rules Rules, id, sensor string) (keep store.Keep) {
	for _, f := range s[id] {
		keep = max(keep, rules.Keep(keeping.Groups(f.Groups), sensor))
	}
	return keep
}

// extend gives each spared device the longer of its current and its former retention.
func (s Spared) extend(e *store.Expiry, rules Rules) {
	schedules := map[string]int{}
	for _, id := range slices.Sorted(maps.Keys(s)) {
		key := fmt.Sprint(e.Devices[id])
		for _, f := range s[id] {
			key += ",," + f.Groups
		}
		if _, ok := schedules[key]; !ok {
			current := e.Schedules[e.Devices[id]]
			longer := store.Schedule{Sensors: map[string]store.Keep{}, Other: max(current.Other, s.Keep(rules, id, ""))}
			for sensor, keep := range current.Sensors {
				longer.Sensors[sensor] = max(keep, s.Keep(rules, id, sensor))
			}
			schedules[key] = len(e.Schedules)
			e.Schedules = append(e.Schedules, longer)
		}
		e.Devices[id] = schedules[key]
		e.Version = xxh3.HashStringSeed(id+","+key, e.Version)
	}
}
