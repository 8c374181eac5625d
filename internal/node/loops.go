package node

import (
	"context"
	"runtime/pprof"
	"sync"

	"github.com/sluice-iot/sluice/internal/control/rebalance"
	"github.com/sluice-iot/sluice/internal/features/alerts/conversion"
	"github.com/sluice-iot/sluice/shard/detection"
)

// loop is a service that runs until its context ends.
type loop struct {
	name string
	run  func(context.Context)
}

// startServices labels each goroutine with the name of its service, which profiles and stack dumps show.
func startServices(ctx context.Context, running *sync.WaitGroup, loops []loop) {
	for _, l := range loops {
		running.Go(func() { pprof.Do(ctx, pprof.Labels("service", l.name), l.run) })
	}
}

// hostServices run as soon as the replicas of the node exist.
func (n *node) hostServices() []loop {
	return []loop{
		{"clocks", func(ctx context.Context) { n.clocks.Run(ctx, n.otherClocks) }},
		{"alert events", n.alerts.Run},
		{"shards", func(ctx context.Context) { n.host.Run(ctx, n.router) }},
		{"jobs", n.jobs.Run},
		{"limits of clients", func(ctx context.Context) { n.restraints.Run(ctx, n.groupsOf) }},
		{"feed", n.feed.Run},
		{"audit log", func(ctx context.Context) { n.audit.Run(ctx, n.sendAudit) }},
	}
}

// resourceServices look after the disk and the memory. archive may be nil.
func (n *node) resourceServices(archive func(context.Context)) []loop {
	loops := []loop{
		{"alarm history", n.rememberAlarms()},
		{"cleanup", n.cleanup.Run},
		{"admission", func(ctx context.Context) { n.admission.Run(ctx, n.host, n.otherSpaces) }},
		{"memory", func(ctx context.Context) { n.memory.Run(ctx, measuredNode{n}) }},
	}
	if files := n.stores.files; files != nil {
		loops = append(loops,
			loop{"file repair", func(ctx context.Context) { files.Run(ctx, segmentPeers{n}, n.host, !n.identity.Joined()) }},
			loop{"file maintenance", func(ctx context.Context) { files.Maintain(ctx, n.host.Load, n.storeFailed) }},
		)
	}
	if archive != nil {
		loops = append(loops, loop{"archive", archive})
	}
	return loops
}

// memberServices run while the node is a member of its cluster.
func (n *node) memberServices(replicas *rebalance.Follower) []loop {
	followTable := func(ctx context.Context) {
		if err := replicas.Run(ctx); err != nil {
			n.fail(err)
		}
	}
	inherited := detection.Control{Documents: n.settings, Shards: n.router.Detections}
	loops := []loop{
		{"shard table", followTable},
		{"feature level", n.followLevel},
		{"rule conversion", func(ctx context.Context) { conversion.Run(ctx, n.logger, n.meta, n.settings) }},
		{"headroom", func(ctx context.Context) { n.headroom.Run(ctx, n.headroomSample) }},
		{"settings", n.settings.Run},
		{"anonymous access", func(ctx context.Context) { n.access.Run(ctx, n.logger) }},
		{"certificate authority", n.offerAuthority},
		{"endpoint", n.offerEndpoint},
		{"policies", n.policies.Run},
		{"token sealing", func(ctx context.Context) { n.tokens.Reseal(ctx, n.settings) }},
		{"receiver sealing", n.notifier.Reseal},
		{"settings sealing", n.settings.KeepSealed},
		{"device keys", func(ctx context.Context) { n.vault.Run(ctx, n.logger, n.login.Registry) }},
		{"notifications", func(ctx context.Context) { n.actOutside(ctx, n.notifier.Run) }},
		{"tokens", func(ctx context.Context) { n.tokens.Run(ctx, n.settings.Change) }},
		{"detector settings", func(ctx context.Context) { inherited.Inherit(ctx, n.logger, n.meta.IsLeader) }},
		{"replica moves", func(ctx context.Context) { n.mover().Run(ctx) }},
		{"choice of store", n.keepStore},
		{"migration", n.migration.Run},
		{"retention", n.applyRetention},
		{"retention grace", n.watchGrace},
		{"hold", n.watchHold},
		{"backup schedule", n.expectBackups},
		{"shared limits", n.keepLimits},
		{"tier", n.maintainTier},
		{"sensor declarations", n.copyDeclarations},
		{"firmware files", n.runFirmware},
		{"expelled clients", func(ctx context.Context) { n.expeller().Run(ctx) }},
		{"TLS tickets", n.shareTickets},
		{"password digests", n.sharePasswordDigests},
		{"device logins", n.login.Run},
		{"alarm metrics", func(ctx context.Context) { n.exporter.Run(ctx, n.exportedAlarms) }},
		{"edge sites", n.sites.Run},
		{"site analytics", n.siteMonitor.Run},
	}
	if !n.isolated() {
		loops = append(loops, loop{"rollouts", n.updates.rollouts.Run})
	}
	return loops
}
