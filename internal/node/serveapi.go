package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/internal/features/sites"
	"github.com/sluice-iot/sluice/internal/lib/slowlink"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/internal/server/backend"
)

func (n *node) serveHTTP(ctx context.Context) (func() error, error) {
	n.backend.DeleteSite = n.sites.Delete
	parts := n.backend.API()
	parts.Events = n.hub
	parts.Gatherer = n.registry
	parts.Audit = n.audit
	parts.Alerts = n.alertHistory()
	parts.Buckets = n.router
	parts.Exports = n.router
	parts.PromQL = n.router
	parts.Commands = guardedCommands{n.commands, n}
	parts.Notifications = guardedNotifications{n.notifier, n}
	connectors := n.connectorService()
	services := backend.SettingServices{Receivers: n.notifier, Connectors: connectors, Peers: n.openComparisons(), Sinks: connectors}
	services.Jobs = n.jobs
	services.Sites = n.sites
	parts.Connectors, parts.Peers = services.Connectors, services.Peers
	parts.Settings = n.backend.DeclaredSettings(services)
	parts.Models = n.modelService()
	parts.Sites, parts.Entry = n.sites, sites.Entry{Service: n.provision, Sites: n.sites}
	parts.Probes = &probes{node: n}
	parts.Shadows, parts.Backups = n.shadows, n.backups
	parts.Firmware = n.updates.library
	parts.Rollouts = n.updates.rollouts
	parts.HawkBit = n.updates.hawkBit
	parts.Downloads = n.updates.library
	guard, err := n.openGuard(ctx)
	if err != nil {
		return nil, err
	}
	parts.Guard = guard
	n.httpGuard.Store(guard)
	parts.Jobs = n.jobs
	parts.Holds = n.holds()
	parts.Configuration = n.backend
	parts.Cleanup = n.backend
	parts.Listeners = n.deviceListeners
	parts.Migration = n.migration
	parts.Feed = n.feed
	parts.TagTracker = &n.deviceTags
	parts.Sensors = n.sensors
	parts.Resizer, parts.Pause = n.resizer(), &n.resizing.requests
	cfg := server.Config{Node: n.identity.Node(), Version: n.version, Middleware: n.cfg.HTTP.checkHost, BeforeRead: n.awaitSettings}
	cfg.HeaderTimeout = n.cfg.HTTP.HeaderTimeout
	cfg.Unfinished = n.httpUnfinished
	memory := n.cfg.Node.resources().MemoryBytes
	cfg.InflightBytesMax = min(64<<20, max(1<<20, memory/32))
	cfg.UploadBytesMax = min(1<<30, memory/8)
	srv, err := server.New(n.logger, n.registry, cfg, parts)
	if err != nil {
		return nil, err
	}
	if err := n.mountConsole(srv); err != nil {
		return nil, err
	}
	l, err := n.sys.open(n.cfg.HTTP.Listen)
	if err != nil {
		return nil, inUse("http.listen", err)
	}
	l = slowlink.Listener(l)
	if t := n.cfg.HTTP.TLS; t.Cert != "" {
		conf, err := t.files().Config(n.logger)
		if err != nil {
			return l.Close, fmt.Errorf("http.tls: %w", err)
		}
		l = tls.NewListener(l, n.tickets.Config(tlsfiles.Shared(n.forDevices(t, conf), tlsfiles.Service{Protocols: httpProtocols, Config: conf})))
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, 2)
	n.running.Go(func() { done <- srv.Serve(ctx, l) })
	shared := func() error { return nil }
	if n.cfg.Shared.Listen != "" {
		n.shared = newSharedPort()
		shared = func() error { return srv.ServeBeside(ctx, n.shared, n.shared.first(&n.cfg)) }
	}
	n.running.Go(func() { done <- shared() })
	return func() error {
		cancel()
		return errors.Join(<-done, <-done)
	}, nil
}
