package fleet

import (
	"context"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/shard/machine"
)

// SelectionOf returns the part of a query for the shards that selects devices.
func SelectionOf(q *DeviceQuery) machine.DeviceQuery {
	return machine.DeviceQuery{Where: q.Where, Now: q.Now, Search: q.Search, Registered: q.Registered, Silent: q.Silent}
}

// NeverReported selects the registered devices without telemetry. Logins and gateways are not expected to have any.
func (b *Service) NeverReported(ctx context.Context) machine.DeviceQuery {
	gateways := slices.Sorted(maps.Keys(b.Documents.Texts(ctx, meta.EdgeSites)))
	return machine.DeviceQuery{Where: `state = "made"`, WithoutLogins: true, Without: gateways}
}
