package backend

import (
	"context"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/shard/machine"
)

// selectionOf returns the part of a query for the shards that selects devices.
func selectionOf(q *server.DeviceQuery) machine.DeviceQuery {
	return machine.DeviceQuery{Where: q.Where, Now: q.Now, Search: q.Search, Registered: q.Registered, Silent: q.Silent}
}

// neverReported selects the registered devices without telemetry. Logins and gateways are not expected to have any.
func (b *Backend) neverReported(ctx context.Context) machine.DeviceQuery {
	gateways := slices.Sorted(maps.Keys(b.Documents.Texts(ctx, meta.EdgeSites)))
	return machine.DeviceQuery{Where: `state = "made"`, WithoutLogins: true, Without: gateways}
}
