package fleet

import (
	"context"

	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Service lists and changes the devices of all shards.
type Service struct {
	*coordinator.Coordinator
	Broker *clients.Service
	PromQL *engine.Engine
	// SearchMapped finds the messages of a device on mapped topics.
	SearchMapped func(device string) *mapping.Search
	// Deleted removes the settings that belong to a deleted device.
	Deleted func(ctx context.Context, device string) error
}
