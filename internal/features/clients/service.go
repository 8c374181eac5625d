package clients

import (
	"context"

	"github.com/sluice-iot/sluice/broker/tap"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Service lists, disconnects and publishes to the MQTT clients of all nodes.
type Service struct {
	*coordinator.Coordinator
	Sessions   Sessions
	Authorizer *policy.Authorizer
	Login      *devices.Login
	Mapper     *mapping.Mapper
	Tap        *tap.Tap
}

// Serve answers the requests of other nodes.
func (b *Service) Serve() {
	b.serveClients()
	b.serveWatches()
	refusals.Handle(b.Nodes, func(_ context.Context, client string) ([]policy.Refusal, error) {
		return b.Authorizer.Refusals(client), nil
	})
}

// Sessions asks the shards for the sessions of clients.
type Sessions interface {
	// Clients answers in the order of client IDs.
	Clients(context.Context, *session.Selection) ([]session.Info, error)
}
