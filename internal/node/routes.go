package node

import (
	"github.com/sluice-iot/sluice/internal/features/alerts"
	"github.com/sluice-iot/sluice/internal/features/apply/kinds"
	"github.com/sluice-iot/sluice/internal/features/audit"
	backuphost "github.com/sluice-iot/sluice/internal/features/backup/host"
	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/internal/features/commands"
	"github.com/sluice-iot/sluice/internal/features/connectors"
	"github.com/sluice-iot/sluice/internal/features/dashboard"
	"github.com/sluice-iot/sluice/internal/features/deadletters"
	"github.com/sluice-iot/sluice/internal/features/diagnosis"
	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/internal/features/firmware/hawkbit"
	"github.com/sluice-iot/sluice/internal/features/firmware/rollout"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/features/hold"
	"github.com/sluice-iot/sluice/internal/features/identity"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/internal/features/mappings"
	"github.com/sluice-iot/sluice/internal/features/migration"
	"github.com/sluice-iot/sluice/internal/features/models"
	"github.com/sluice-iot/sluice/internal/features/operations"
	comparing "github.com/sluice-iot/sluice/internal/features/peers"
	"github.com/sluice-iot/sluice/internal/features/publish"
	"github.com/sluice-iot/sluice/internal/features/quarantine"
	"github.com/sluice-iot/sluice/internal/features/query"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/features/retention/cleanup"
	"github.com/sluice-iot/sluice/internal/features/shadows"
	"github.com/sluice-iot/sluice/internal/features/sites"
	"github.com/sluice-iot/sluice/internal/features/tables"
	"github.com/sluice-iot/sluice/internal/features/tracing"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/node/simhost"
)

// newServer returns the HTTP server with the routes of all features.
func (n *node) newServer(guard httpapi.Guard) (*httpapi.Server, error) {
	s := &n.services
	sinks := n.connectorService()
	comparisons := n.openComparisons()
	declared := s.kinds.DeclaredSettings(kinds.SettingServices{
		Receivers: n.notifier, Connectors: sinks, Peers: comparisons, Jobs: n.jobs, Sites: n.sites,
		Tables: &tables.Service{Documents: n.settings, Feed: n.feed},
	})
	api := simhost.API{
		Config: n.serverConfig(),
		Server: httpapi.Deps{
			Guard: guard, Cluster: s.fleet, Audit: audit.Requests{Log: n.audit}, Settings: declared,
			Devices: s.clients, Pause: &n.resizing.requests, Gatherer: n.registry,
		},
		Publish: publish.Deps{Ingest: announcingIngest{n}, Clients: s.clients, Tracing: s.tracing, DeviceTags: &n.deviceTags, Ready: s.operations.Ready},
		Query:   query.Deps{Shards: n.router, Fleet: s.fleet, Detectors: s.alerts, Sensors: n.sensors, InDatabase: n.stores.database != nil},
	}
	if n.sys.rewire != nil {
		n.sys.rewire(&api)
	}
	server, err := httpapi.New(n.logger, n.registry, api.Config, api.Server)
	if err != nil {
		return nil, err
	}

	ingest := publish.AddRoutes(server, api.Publish, n.registry)
	alerts.AddRoutes(server, s.alerts, alerts.RouteDeps{
		History: n.alertHistory(), Events: n.hub, Notifications: guardedNotifications{n.notifier, n}, Settings: declared,
	}, n.registry)
	audit.AddRoutes(server, s.audit)
	backuphost.AddRoutes(server, n.backups)
	cleanup.AddRoutes(server, s.cleanup)
	clients.AddRoutes(server, s.clients)
	commands.AddRoutes(server, guardedCommands{n.commands, n})
	comparing.AddRoutes(server, comparisons)
	connectors.AddRoutes(server, sinks)
	dashboard.AddRoutes(server, dashboard.Service{Coordinator: n.coordinator}, s.fleet)
	deadletters.AddRoutes(server, n.coordinator)
	diagnosis.AddRoutes(server, s.diagnosis)
	feed.AddRoutes(server, n.feed)
	firmware.AddRoutes(server, n.updates.library)
	fleet.AddRoutes(server, s.fleet, declared, n.deviceListeners)
	hawkbit.AddRoutes(server, n.updates.hawkBit, s.clients)
	hold.AddRoutes(server, n.holds())
	identity.AddRoutes(server, s.identity, sites.Entry{Service: n.provision, Sites: n.sites})
	jobs.AddRoutes(server, n.jobs)
	kinds.AddRoutes(server, declared)
	mappings.AddRoutes(server, s.mappings)
	migration.AddRoutes(server, n.migration)
	models.AddRoutes(server, n.modelService())
	operations.AddRoutes(server, s.operations, n.resizer(), &probes{node: n})
	quarantine.AddRoutes(server, s.quarantine, ingest)
	query.AddRoutes(server, api.Query)
	retention.AddRoutes(server, s.retention)
	rollout.AddRoutes(server, n.updates.rollouts)
	shadows.AddRoutes(server, n.shadows)
	sites.AddRoutes(server, n.sites)
	tracing.AddRoutes(server, s.tracing)
	return server, server.Finish()
}

func (n *node) serverConfig() httpapi.Config {
	memory := n.cfg.Node.resources().MemoryBytes
	return httpapi.Config{
		Node: n.identity.Node(), Version: n.version, Middleware: n.cfg.HTTP.checkHost, BeforeRead: n.awaitSettings,
		HeaderTimeout: n.cfg.HTTP.HeaderTimeout, Unfinished: n.httpUnfinished,
		InflightBytesMax: min(64<<20, max(1<<20, memory/32)), UploadBytesMax: min(1<<30, memory/8),
	}
}
