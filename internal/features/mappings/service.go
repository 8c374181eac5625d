package mappings

import (
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/quarantine"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Service stores mappings, and tests them on recent and quarantined messages.
type Service struct {
	*coordinator.Coordinator
	Quarantine *quarantine.Service
	Mapper     *mapping.Mapper
	Recorder   *trace.Recorder // of this node, may be nil
}

// Serve answers the requests of other nodes.
func (b *Service) Serve() {
	b.serveMappingTests()
}
