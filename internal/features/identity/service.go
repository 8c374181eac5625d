package identity

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/features/identity/access"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/features/sites"
)

// Service manages the credentials of people, programs, devices and nodes.
type Service struct {
	*coordinator.Coordinator
	AuditLog  *audit.Service
	Broker    *clients.Service
	Fleet     *fleet.Service
	Sites     *sites.Service
	Callers   *access.Callers // without credentials, of this node
	Keeper    *authority.Keeper
	Login     *devices.Login
	Provision *provision.Service
	Vault     *devices.Vault
	Members   func() []gossip.Member // that are known, this one included
	Origin    func() string          // the ID of the cluster before it was first restored
	Admits    func() error           // why a new node could not talk to this one
	// SessionLifetime is that of a console login with OIDC.
	SessionLifetime time.Duration
}

// Serve answers the requests of other nodes.
func (b *Service) Serve() {
	b.serveLogins()
	b.serveLockouts()
	loginRefusals.Handle(b.Nodes, func(_ context.Context, client string) ([]devices.Refusal, error) {
		return b.Login.Refusals(client), nil
	})
}
