package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/broker/ingest/backlog"
	"github.com/sluice-iot/sluice/internal/control/health"
	"github.com/sluice-iot/sluice/internal/features/alerts"
	"github.com/sluice-iot/sluice/internal/features/backup/backupwatch"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/store/archive"
	"github.com/sluice-iot/sluice/telemetry"
)

// addAlarms registers the sources of alarms. Every node shows the alarms of all nodes.
func (n *node) addAlarms() {
	n.alarms.Register(
		health.Coded(alarm.NodeWaiting, n.waitsForCluster),
		health.Coded(alarm.NodeFenced, n.fence.Alarms),
		health.Coded(alarm.NodeRolledBack, n.lossAlarms),
		n.fitness.Alarms,
	)
	n.alarms.RegisterOwn(
		n.admission.AlarmDetails, n.certificates.Alarms, n.retention.Alarms, n.mergeAlarms,
		n.lostValueAlarms,
		singleAlarm(alarm.DiskFilling, n.diskAlarm),
		singleAlarm(alarm.MemoryFilling, n.memory.Alarm),
		health.Coded(alarm.GrowthRefused, n.host.MemoryAlarms),
		health.Coded(alarm.OwnerRefused, n.memory.QuotaAlarms),
		singleAlarm(alarm.HeadroomLow, n.headroom.Alarm),
		singleAlarm(alarm.ClockSkew, n.clocks.Alarm),
		health.Coded(alarm.NodeUnconnected, n.unconnected),
		health.Coded(alarm.SettingsUnreadable, n.settings.Troubles),
		health.Coded(alarm.WebhookFailing, n.alertTroubles),
		health.Coded(alarm.DataDamaged, n.damagedReplicas),
		health.Coded(alarm.DeletionPending, n.host.KeptRows),
		health.Coded(alarm.HistoryDiverged, n.host.Diverged),
	)
	n.alarms.Register(
		n.feed.Alarms, n.connectors.Alarms, n.models.Alarms, n.tables.Alarms, n.host.SubscriberAlarmDetails, n.stores.alarms, n.sites.Alarms,
		func() []alarm.Alarm { return alerts.RuleAlarms(n.host) }, n.backupAlarms, n.lostMessageAlarms, n.unreadAlarms,
		health.Coded(alarm.RetainedFull, n.host.RetainedAlarms),
		health.Coded(alarm.CleanupFailing, n.cleanup.Alarms),
		health.Coded(alarm.RetentionHeld, n.retentionHolds),
		health.Coded(alarm.MigrationStalled, n.migration.Alarms),
		health.Coded(alarm.QuarantineFull, n.host.QuarantineAlarms),
		health.Coded(alarm.QuarantineWaiting, n.host.QuarantineWaitingAlarms),
		health.Coded(alarm.QuarantineInvalid, n.host.QuarantineInvalidAlarms),
		health.Coded(alarm.NodeDuplicated, n.gossip.Twins),
		health.Coded(alarm.DataDamaged, n.segmentTroubles),
	)
	n.alarms.RegisterOwn(
		health.Coded(alarm.TopicUnsupported, func() []string { return n.aws.Troubles(time.Now()) }),
		func() []alarm.Alarm { return archive.AlarmDetails(n.copies.Load(), n.stores.hold, time.Now()) },
		singleAlarm(alarm.StoreMismatch, n.storeAlarm),
		singleAlarm(alarm.DatabaseDown, n.stores.alarm),
	)
	n.alarms.RegisterCause(alarm.HeadroomLow, n.headroom.Scarce)
	n.alarms.RegisterCause(alarm.MigrationStalled, n.migration.Waiting)
	n.alarms.RegisterCause(alarm.CleanupFailing, n.cleanup.Failing)
	n.alarms.RegisterCause(alarm.RetentionFailing, n.retention.Failing)
}

// rememberAlarms returns the function that keeps the node's alarms in its data directory.
func (n *node) rememberAlarms() (run func(context.Context)) {
	return n.alarms.Remember(n.logger, filepath.Join(n.cfg.Node.Data, "alarms.json"), func() string {
		var led []telemetry.ShardID
		for id := range telemetry.ShardID(len(n.meta.State().Table)) {
			if s, here := n.host.Shard(id); here && s.Leading() != 0 {
				led = append(led, id)
			}
		}
		return fmt.Sprint(n.meta.IsLeader(), led)
	})
}

// suspects reports whether any node sees the cause of an alarm that it has not raised yet.
func (n *node) suspects(ctx context.Context, code alarm.Code) bool {
	for _, r := range n.reports(ctx) {
		if slices.Contains(r.Suspected, code) {
			return true
		}
	}
	return false
}

// singleAlarm is the source for a component that returns one text, or "" while it is healthy.
func singleAlarm(code alarm.Code, text func() string) health.Source {
	return func() []alarm.Alarm { return alarm.FromTexts(code, "", text()) }
}

// exportedAlarms returns the cluster's alarms on the leader of the meta group, and on every node while there is no quorum.
func (n *node) exportedAlarms(ctx context.Context) ([]alarm.Alarm, error) {
	if !n.meta.IsLeader() && n.services.operations.NoQuorum() == "" {
		return nil, nil
	}
	status, err := n.services.operations.Status(ctx)
	return status.AlarmDetails, err
}

func (n *node) waitsForCluster() []string {
	if w := n.waiting.Load(); w != nil && time.Now().After(w.told) && n.clusterExists() {
		return []string{fmt.Sprintf("node %s is waiting to join the cluster: %s", n.identity.Node(), w.why)}
	}
	return nil
}

// unconnected says why this node finds no other, or has no connection to one.
func (n *node) unconnected() []string {
	out := n.refusals.Alarms(n.gossip.Members(), time.Now())
	if why := n.gossip.Trouble(); why != "" {
		out = append([]string{"no other node is reached: " + why}, out...)
	}
	return out
}

func (n *node) alertTroubles() []string { return n.alerts.Troubles() }

func (n *node) damagedReplicas() (out []string) {
	for _, err := range n.host.Damaged() {
		out = append(out, err.Error()+"; waiting for the shard's leader to rebuild it")
	}
	for _, err := range slices.Concat(n.meta.Corrupt(), n.host.Corrupt()) {
		out = append(out, err.Error()+"; a new snapshot is being taken, and the replica does not vote until then")
	}
	return out
}

func (n *node) backupAlarms() []alarm.Alarm {
	state := n.meta.State()
	return backupwatch.Alarms(state.Settings[backupwatch.Name].Texts[backupwatch.Name], state.ClusterID, time.Now())
}

// diskAlarm is silent on simulated machines and in development clusters, whose disk belongs to other programs too.
func (n *node) diskAlarm() string {
	if n.sys.listen != nil || os.Getenv(backlog.SharedDiskEnv) != "" {
		return ""
	}
	return backlog.UsageAlarm(backlog.Free(n.cfg.Node.Data), backlog.Capacity(n.cfg.Node.Data))
}

// unreadAlarms reports for an hour that the backlog of a waiting publisher was dropped.
func (n *node) unreadAlarms() []alarm.Alarm {
	b := n.broker.Load()
	if b == nil {
		return nil
	}
	unread := b.Unread()
	remaining := time.Hour - time.Since(unread.At)
	if remaining <= 0 {
		return nil
	}
	text := fmt.Sprintf("%d waiting connections have ended with unread QoS 0 messages, most recently that of %q at %s: use QoS 1, or raise the client's limit",
		unread.Connections, unread.Client, unread.At.UTC().Format(time.RFC3339))
	return []alarm.Alarm{alarm.New(alarm.PublishesUnread, "", text).Lasting(remaining)}
}
