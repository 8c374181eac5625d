package fleet

import (
	"context"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// GroupsOf returns the current attribute telemetry.FleetGroup of those devices that exist.
func (b *Service) GroupsOf(ctx context.Context, ids []string) (map[string]string, error) {
	found, err := b.Shards.Devices(ctx, machine.DeviceQuery{IDs: ids, Registered: true})
	groups := make(map[string]string, len(found))
	for i := range found {
		groups[found[i].ID] = AttributeMap(found[i].Attributes)[telemetry.FleetGroup]
	}
	return groups, err
}
