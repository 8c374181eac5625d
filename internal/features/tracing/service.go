package tracing

import (
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/shard/trace"
)

// Service follows the recent messages of a device through all nodes.
type Service struct {
	*coordinator.Coordinator
	Recorder   *trace.Recorder // of this node, may be nil
	Authorizer *policy.Authorizer
	Login      *devices.Login
	// Unanswered returns the blocks of this node that wait for the shard of a device.
	Unanswered func(device string) [][]byte
	// DeletedAt returns the time at which a device was deleted with its data, or 0.
	DeletedAt func(device string) int64
}

// Serve answers the requests of other nodes.
func (b *Service) Serve() {
	b.serveTraces()
}
