package node

import (
	"context"

	"github.com/sluice-iot/sluice/internal/features/models"
	"github.com/sluice-iot/sluice/internal/features/sites"
	"github.com/sluice-iot/sluice/internal/features/sites/analytics"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

func (n *node) openSiteMonitor() {
	n.siteMonitor = analytics.New(n.logger, analytics.Deps{
		Shards: n.router, Models: &models.Exporter{Deps: n.modelDeps()},
		Documents: func(kind string) (map[string]string, uint64) {
			docs := n.meta.State().Settings[kind]
			return docs.Texts, docs.Version
		},
		Sync: n.meta.Sync,
		Owns: func(id, device string) bool {
			lagging := n.settings.InForce()[sites.Kind] != n.meta.State().Settings[sites.Kind].Version
			site, ok := n.sites.Lookup(id)
			return lagging || ok && (device == id || site.Devices.Contains(device))
		},
		Sweeps: n.meta.IsLeader,
	})
}

func (n *node) siteAnalytics(ctx context.Context, site string, d edgeproto.Devices) (edgeproto.Analytics, error) {
	return n.siteMonitor.Analytics(ctx, site, d)
}

func (n *node) siteAlert(ctx context.Context, site string, a *edgeproto.Alert) error {
	return n.siteMonitor.Alert(ctx, site, a)
}
