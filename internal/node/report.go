package node

import (
	"context"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/operations"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

// startingMax is how long replicas that do not run yet are no news: opening 256 of them
// takes a few seconds, on a busy machine several times that.
const startingMax = time.Minute

func (n *node) operator() *operations.Operator {
	people, devices := n.cfg.beginsClosed()
	return &operations.Operator{
		Self: n.identity.Peer(), Meta: n.meta, Members: n.gossip.Members, Connected: n.mux.Connected,
		InitClosed: n.cfg.initClosed(), CloseAPI: people, CloseDevices: devices,
		Joining: func() bool { return n.identity.ClusterID() == "" && !accessCluster{n}.Founder() },
	}
}

// announcingIngest is the way into the log for telemetry that does not arrive over MQTT. Subscribers get it, too.
type announcingIngest struct{ n *node }

// Publish implements publish.Ingestor.
func (a announcingIngest) Publish(p *telemetry.Publish, done func(telemetry.Result)) {
	if hub := a.n.sessions.hub.Load(); hub != nil { // without it, the intake is not open either
		done = hub.Announce(p, done)
	}
	a.n.intake.Publish(p, a.n.offered(p, done))
}

type report = coordinator.Report

// report is what this node says of itself.
func (n *node) report() report {
	joined := n.joined.Load()
	alarms := n.alarms.Report()
	return report{
		Alarms: alarm.Texts(alarms.Alarms), AlarmDetails: alarms.Alarms, Dormant: alarms.Dormant, Suspected: alarms.Suspected,
		State: n.admission.State(), Damages: n.sys.found.list(), PassesOn: n.admission.Refusal() == "", Refused: n.refused(),
		Headroom:       n.headroomReport(),
		AnonymousLimit: n.access.Report().Limit,
		Starting:       joined == nil || time.Since(*joined) < startingMax,
		FeatureLevel:   feature.Latest, RetentionHolds: n.retentionHolds(), Ready: n.serving.Load() && n.host.Replaying() == 0,
		Store: n.sys.store.Named(), Uses: n.sys.store.Uses(n.stores.kind), Settings: n.sharedSettings(), InForce: n.settings.InForce(), Open: slices.Concat(n.cfg.Cluster.open(), n.accessNotices(), n.cfg.MQTT.open(n.login.Mode(), n.policies.Enforced()), n.cfg.readable(n.login.Mode()), n.deviceTags.Notices(), n.stores.notices(), n.viewNotices(), n.attributeNotices()), Expiring: n.expiring.count(n.host),

		CertificateNames: n.certificateNames(),
		Resources:        n.resources(),
	}
}

func (n *node) reports(ctx context.Context) map[telemetry.NodeID]report {
	return n.coordinator.Reports(ctx)
}

// refused counts the messages that this node has refused since it started.
func (n *node) refused() uint64 {
	total := n.intake.Refused()
	if b := n.broker.Load(); b != nil {
		total += b.Stats().Refused
	}
	return total
}

// connections counts the MQTT clients of this node.
func (n *node) connections() int {
	if b := n.broker.Load(); b != nil {
		return b.Stats().Connections
	}
	return 0
}
