package operations

import (
	"cmp"
	"context"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/control/fitness"
	"github.com/sluice-iot/sluice/internal/control/guard"
	"github.com/sluice-iot/sluice/internal/control/health"
	"github.com/sluice-iot/sluice/internal/features/identity/access"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/telemetry"
)

// Status describes nodes and shards as this node knows them. It answers
// without a quorum too: what is not known is left empty.
func (b *Service) Status(ctx context.Context) (v1.Status, error) {
	st := b.Meta.State()
	views, err := settledViews(ctx, b.Replicas, st)
	if err != nil {
		return v1.Status{}, err
	}
	seen := map[telemetry.NodeID]gossip.Member{}
	for _, m := range settledMembers(ctx, b.Members, views) {
		seen[m.Node] = m
	}
	out := v1.Status{
		ClusterID: cmp.Or(st.ClusterID, b.ClusterID()), // a node that has started again may not have caught up yet
		Node:      b.Node, Version: b.Version, Store: b.Store, ZoneSafe: placement.ZoneSafe(st.Table, st.PlacementNodes(true)), Replicas: st.ReplicasWanted(),
		Nodes: nodes(st, seen), Shards: View(st, views), Moves: moves(st),
	}
	if b.Database != nil {
		out.RetentionSeconds = int64(b.Database.Retention() / time.Second)
	}
	known := health.Cluster{State: st, Shards: examined(out.Shards), NoQuorum: b.NoQuorum()}
	logins, _ := devices.ParseMode(st.Settings[devices.Settings].Texts[devices.Settings])
	known.LoginsRequired = logins == devices.Required
	known.ClosedAPI = access.Parse(st.Settings[access.Kind].Texts[access.Kind]) == access.Closed()
	reports := b.Reports(ctx)
	for i := range out.Nodes {
		n := &out.Nodes[i]
		r, told := reports[n.ID]
		n.Headroom = r.Headroom
		n.Resources = r.Resources
		out.Headroom = lowerHeadroom(out.Headroom, r.Headroom)
		if n.Damages = r.Damages; told && st.Initialized() {
			n.Backlog, n.Starting = &r.State, r.Starting
		}
		if replicas, ok := views[st.Nodes[n.ID].Peer()]; ok && st.Initialized() {
			lag := lagOf(n.ID, replicas, out.Shards)
			n.Lag = &lag
		}
		known.Nodes = append(known.Nodes, health.Node{
			ID: n.ID, Zone: n.Zone, State: stateOf(seen, n.ID), Starting: n.Starting, Damaged: len(n.Damages) > 0,
			Backlog: n.Backlog, PassesOn: r.PassesOn, Settings: r.Settings, Open: r.Open, Expiring: r.Expiring,
			AlarmDetails: r.AlarmDetails, Dormant: r.Dormant, Suspected: r.Suspected, CertificateNames: r.CertificateNames,
		})
	}
	if st.Initialized() {
		out.Tolerance = tolerance(out.Nodes, out.Shards)
		out.Storage = b.storage(ctx, st, out.Nodes)
	}
	found := health.Examine(&known)
	out.AlarmDetails = found.AlarmDetails
	if b.Database != nil {
		out.BatchWindowSeconds = b.Database.BatchWindow().Seconds()
	}
	out.Alarms, out.Notices = found.Alarms, slices.Concat(found.Notices, resizeNotices(st))
	for _, c := range guard.Announced(st, time.Now()) {
		out.Notices = append(out.Notices, c.String())
	}
	override, _ := fitness.ParseOverride(st.Settings[fitness.Kind].Texts[fitness.Kind]) // validated before it was stored
	out.Notices = append(out.Notices, override.Notices()...)
	b.addUpgrade(ctx, st, reports, &out)
	return out, nil
}

// lowerHeadroom combines two estimates, either of which may be nil.
func lowerHeadroom(a, b *v1.Headroom) *v1.Headroom {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	lower := *a
	if b.Ratio < a.Ratio {
		lower.HeadroomLimit = b.HeadroomLimit
	}
	if b.AfterZoneLoss.Ratio < a.AfterZoneLoss.Ratio {
		lower.AfterZoneLoss = b.AfterZoneLoss
	}
	return &lower
}

// nodes lists the registered nodes with what gossip thinks of them, and before
// the cluster exists those that gossip has found.
func nodes(st *meta.State, seen map[telemetry.NodeID]gossip.Member) []v1.Node {
	out := []v1.Node{}
	for _, n := range st.Nodes {
		state := stateOf(seen, n.ID).String()
		if n.Draining && state == v1.NodeAlive {
			state = v1.NodeDraining
		}
		out = append(out, v1.Node{ID: n.ID, Zone: n.Zone, State: state, MQTT: n.MQTT, HTTP: n.HTTP, Version: seen[n.ID].Version})
	}
	if !st.Initialized() {
		for _, m := range seen {
			out = append(out, v1.Node{ID: m.Node, Zone: m.Zone, State: m.State.String(), MQTT: m.MQTT, HTTP: m.HTTP, Version: m.Version})
		}
	}
	slices.SortFunc(out, func(x, y v1.Node) int { return cmp.Compare(x.ID, y.ID) })
	return out
}

func stateOf(seen map[telemetry.NodeID]gossip.Member, id telemetry.NodeID) gossip.State {
	if m, ok := seen[id]; ok {
		return m.State
	}
	return gossip.Dead
}

func moves(st *meta.State) []v1.Move {
	out := make([]v1.Move, 0, len(st.Moves))
	for id, m := range st.Moves {
		out = append(out, v1.Move{Shard: id, From: m.From, To: m.To})
	}
	slices.SortFunc(out, func(x, y v1.Move) int { return cmp.Compare(x.Shard, y.Shard) })
	return out
}
