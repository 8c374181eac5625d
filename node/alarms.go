package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/store/archive"
)

// addAlarms lists who has alarms. All nodes show them.
func (n *node) addAlarms() {
	one := func(alarm func() string) func() []string { return func() []string { return []string{alarm()} } }
	n.alarms.Add(n.waitsForCluster, n.fence.Alarms, n.lossAlarms)
	n.alarms.AddOwn(
		n.admission.Alarms, n.memoryAlarms, one(n.clocks.Alarm), n.unconnected,
		n.certificates.Alarms, n.settings.Troubles, n.alertTroubles, n.damagedReplicas, n.host.KeptRows, n.host.Diverged,
	)
	n.alarms.AddOwn(n.retention.Alarms)
	n.alarms.Add(n.retention.Holds, n.migration.Alarms)
	n.alarms.Add(n.feed.Alarms, n.connectors.Alarms, n.models.Alarms)
	n.alarms.Add(n.host.QuarantineAlarms, n.host.SubscriberAlarms)
	n.alarms.Add(n.gossip.Twins, n.segmentTroubles, n.stores.alarms)
	n.alarms.AddOwn(func() []string { return n.aws.Troubles(time.Now()) })
	n.alarms.AddOwn(func() []string { return archive.Alarms(n.copies.Load(), n.stores.hold, time.Now()) }, one(n.storeAlarm), one(n.stores.alarm))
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

func (n *node) alertTroubles() []string { return n.alerts.Troubles(time.Now()) }

func (n *node) damagedReplicas() (out []string) {
	for _, err := range n.host.Damaged() {
		out = append(out, err.Error()+"; waiting for the shard's leader to rebuild it")
	}
	for _, err := range slices.Concat(n.meta.Corrupt(), n.host.Corrupt()) {
		out = append(out, err.Error()+"; a new snapshot is being taken, and the replica does not vote until then")
	}
	return out
}
