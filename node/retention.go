package node

import (
	"context"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/control/retention"
)

// retentionKind creates the worker, which gets the rules from the settings.
func (n *node) retentionKind() settings.Kind {
	n.retention = retention.New(n.logger, retention.Config{Limit: n.cfg.Store.Retention, Delay: n.cfg.Store.RetentionDelay})
	check := func(texts map[string]string, name string) error {
		_, err := retention.Parse(texts[name])
		return err
	}
	return settings.Kind{Name: retention.Kind, Max: 2, BytesMax: meta.DocumentBytesMax, Check: check, Use: n.retention.Use}
}

// applyRetention applies the retention rules to this node's store until ctx ends.
func (n *node) applyRetention(ctx context.Context) {
	deps := retention.Deps{Cluster: n.router, Rules: func(ctx context.Context) (string, error) {
		err := n.meta.Sync(ctx)
		texts := n.meta.State().Settings[retention.Kind].Texts
		if texts[retention.Paused] != "" || n.migration.Active() {
			return "", err
		}
		return texts[retention.Kind], err
	}}
	switch {
	case n.stores.files != nil:
		deps.Files, deps.Stored, deps.Consumers = n.stores.files, n.host.Expirable, n.host.Consumers
	case n.stores.database != nil:
		deps.Database, deps.Leads = n.stores.database, n.meta.IsLeader
		deps.Shards = func() uint32 { return n.meta.State().Shards }
	default:
		return
	}
	n.retention.Run(ctx, deps)
}
