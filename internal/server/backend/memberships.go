package backend

import (
	"context"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// GroupsOf implements api.Memberships.
func (b *Backend) GroupsOf(ctx context.Context, ids []string) (map[string]string, error) {
	found, err := b.Shards.Devices(ctx, machine.DeviceQuery{IDs: ids, Registered: true})
	groups := make(map[string]string, len(found))
	for i := range found {
		groups[found[i].ID] = texts(found[i].Attributes)[telemetry.FleetGroup]
	}
	return groups, err
}
