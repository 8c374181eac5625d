package node

import (
	"cmp"
	"context"
	"time"

	"github.com/sluice-iot/sluice/internal/control/limits"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/store"
)

func (n *node) openRetention() {
	cfg := retention.Config{Limit: n.cfg.Store.Retention, Delay: n.cfg.Store.RetentionDelay}
	n.retention = retention.New(n.logger, cfg)
	n.tierRules = retention.New(n.logger, cfg)
}

func (n *node) useRetention(texts map[string]string) error {
	return cmp.Or(n.retention.Use(texts), n.tierRules.Use(texts), n.retentionMin.Use(texts))
}

// applyRetention applies the retention rules to this node's store until ctx ends.
func (n *node) applyRetention(ctx context.Context) {
	if deps := n.retentionDeps(); deps.Files != nil || deps.Database != nil {
		n.retention.Run(ctx, deps)
	}
}

func (n *node) interruptRetention() {
	n.retention.Interrupt()
	n.tierRules.Interrupt()
}

func (n *node) retentionDeps() retention.Deps {
	deps := retention.Deps{Cluster: n.router, Rules: func(ctx context.Context) (string, error) {
		err := n.meta.Sync(ctx)
		texts := n.meta.State().Settings[retention.Kind].Texts
		if texts[retention.Paused] != "" || n.migration.Active() {
			return "", err
		}
		return texts[retention.Kind], err
	}}
	deps.Spared = func(ctx context.Context) (retention.Spared, error) {
		return retention.ReadSpared(ctx, n.router)
	}
	deps.Outline = func() func(string) store.Outline {
		return sensor.Outlines(sensor.WithDefaults(n.meta.State().Settings[sensor.Kind].Texts, n.mappingTexts()))
	}
	switch {
	case n.stores.files != nil:
		deps.Files, deps.Stored, deps.Consumers = n.stores.files, n.host.Expirable, n.host.Consumers
	case n.stores.database != nil:
		deps.Database, deps.Leads = n.stores.database, n.meta.IsLeader
		deps.Shards = func() uint32 { return n.meta.State().Shards }
	}
	return deps
}

// watchGrace keeps the notice about spared readings current on the leader of the meta group, until ctx ends.
func (n *node) watchGrace(ctx context.Context) {
	const restFactor = 100 // counting takes at most 1% of the time
	interval := min(cmp.Or(n.cfg.Store.RetentionDelay, time.Minute), time.Minute)
	for pause := interval; retry.Wait(ctx, pause); {
		began := time.Now()
		if !n.meta.IsLeader() {
			n.graceNotice.Store(nil)
		} else if text, err := n.services.retention.GraceNotice(ctx); err == nil { // unavailable shards have their own alarm
			n.graceNotice.Store(&text)
		}
		pause = min(max(interval, restFactor*time.Since(began)), 10*interval)
	}
}

// retentionHolds returns the reasons why expired readings are kept.
func (n *node) retentionHolds() []string {
	holds := n.retention.Holds()
	if text := n.graceNotice.Load(); text != nil && *text != "" {
		holds = append(holds, *text)
	}
	return holds
}

// keepLimits follows the cluster's values of the keys that delete data or grant access, until ctx ends.
func (n *node) keepLimits(ctx context.Context) {
	changed := func() {
		n.retention.SetLimit(n.retentionLimit())
		if n.stores.database != nil {
			n.stores.database.Readmit()
		}
	}
	n.stores.limits.Run(ctx, n.logger, limits.Node{
		ID: n.identity.Node(), Group: n.meta, Documents: n.settings, Access: n.granting, Alive: n.alive, Changed: changed,
	})
}

func (n *node) retentionLimit() time.Duration {
	limit, _ := n.stores.limits.Readings()
	return limit
}
