package node

import (
	"context"

	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/alerts"
	"github.com/sluice-iot/sluice/internal/features/apply/kinds"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/internal/features/diagnosis"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/features/identity"
	"github.com/sluice-iot/sluice/internal/features/mappings"
	"github.com/sluice-iot/sluice/internal/features/operations"
	"github.com/sluice-iot/sluice/internal/features/quarantine"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/features/retention/cleanup"
	"github.com/sluice-iot/sluice/internal/features/tracing"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
)

// services answer the requests of the API for the whole cluster.
type services struct {
	alerts     *alerts.Service
	audit      *audit.Service
	cleanup    *cleanup.Service
	clients    *clients.Service
	diagnosis  *diagnosis.Service
	fleet      *fleet.Service
	identity   *identity.Service
	kinds      *kinds.Service
	mappings   *mappings.Service
	operations *operations.Service
	quarantine *quarantine.Service
	retention  *retention.Service
	tracing    *tracing.Service
}

func (n *node) openCoordinator() {
	n.coordinator = &coordinator.Coordinator{
		Logger: n.logger, Node: n.identity.Node(), Peer: n.identity.Peer(), OwnCluster: n.identity.ClusterID,
		Nodes: n.nodes, Shards: n.router, Meta: n.meta, Documents: n.settings, Copies: kinds.AwaitedCopies(), Database: n.stores.database,
		Connected: n.mux.Connected, Alive: n.alive, Report: n.report,
		MQTT: func() *coordinator.MQTT {
			if b := n.broker.Load(); b != nil { // it is stored after the hub
				return &coordinator.MQTT{Broker: b, Topics: b, Publisher: b, Hub: n.pubsub}
			}
			return nil
		},
	}
}

// openServices creates the services, and lets them answer other nodes.
func (n *node) openServices() {
	n.openCoordinator()
	c, s := n.coordinator, &n.services
	s.audit = &audit.Service{Coordinator: c, Replica: n.host.Replica}
	s.cleanup = &cleanup.Service{Coordinator: c}
	s.clients = &clients.Service{Coordinator: c, Sessions: n.router, Authorizer: n.policies, Login: n.login, Mapper: n.mapper, Tap: n.tap}
	s.quarantine = &quarantine.Service{Store: n.router, Publish: announcingIngest{n}.Publish, Replay: n.mapper.Replay}
	s.retention = &retention.Service{Coordinator: c, Retention: n.cfg.Store.Retention, RetentionDelay: n.cfg.Store.RetentionDelay}
	s.tracing = &tracing.Service{
		Coordinator: c, Recorder: n.trace, Authorizer: n.policies, Login: n.login,
		Unanswered: n.intake.Unanswered, DeletedAt: n.host.DeletedAt,
	}
	s.fleet = &fleet.Service{
		Coordinator: c, Broker: s.clients, PromQL: engine.New(n.logger, engine.DefaultLimits, n.router),
		SearchMapped: n.mapper.Search, Deleted: n.sites.Forget,
	}
	s.alerts = &alerts.Service{Coordinator: c, Fleet: s.fleet, Sensors: n.sensors, ShadowBytesMax: n.cfg.Shadows.SizeKiBMax << 10}
	s.diagnosis = &diagnosis.Service{Coordinator: c, Broker: s.clients, Fleet: s.fleet, Tracing: s.tracing, Mapper: n.mapper, Sensors: n.sensors}
	s.mappings = &mappings.Service{Coordinator: c, Quarantine: s.quarantine, Mapper: n.mapper, Recorder: n.trace}
	s.identity = &identity.Service{
		Coordinator: c, AuditLog: s.audit, Broker: s.clients, Fleet: s.fleet, Sites: n.sites,
		Callers: &n.callers, Keeper: n.authority, Login: n.login, Provision: n.provision, Vault: n.vault,
		Members: n.gossip.Members, Origin: n.origin, Admits: n.admits, SessionLifetime: n.cfg.HTTP.Auth.OIDC.Session,
	}
	s.kinds = &kinds.Service{
		Coordinator: c, Alerting: s.alerts, Broker: s.clients, Fleet: s.fleet, Identity: s.identity,
		MappingService: s.mappings, RetentionService: s.retention, GrantsAccess: n.grantsAccess,
	}
	operator := n.operator()
	s.operations = &operations.Service{
		Coordinator: c, Version: n.version, Store: n.stores.name, RetentionService: s.retention,
		Replicas: n.router, Guard: n.guard(), Levels: n.meta, Log: n.sys.said, Evicted: n.evicted, Members: n.gossip.Members,
		NoQuorum: operator.NoQuorum, Init: operator.Init, Decide: operator.Decide, Ready: func(context.Context) error { return n.ready() },
		Load: n.load, Shed: n.shed, Traffic: n.intake.Traffic, ClientUsage: n.usage,
		Connections: n.connections, OpenAnomalies: n.host.OpenAnomalies, Refused: n.refused,
	}
	for _, service := range []interface{ Serve() }{c, s.audit, s.clients, s.diagnosis, s.identity, s.kinds, s.mappings, s.operations, s.tracing} {
		service.Serve()
	}
	s.cleanup.ServeUsage(n.measureUsage)
}
