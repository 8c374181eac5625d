package operations

import (
	"context"
	"errors"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/control/guard"
	"github.com/sluice-iot/sluice/internal/control/upgrade"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

// Levels are feature levels. It is implemented by *meta.Meta.
type Levels interface {
	Levels(ctx context.Context, peers []string) map[string]uint32
	RaiseLevel(context.Context) (raised bool, err error)
}

// finishMax bounds the end of an upgrade: an election, a question to all nodes, and the time until all have heard.
const finishMax = 10 * time.Second

// FinishUpgrade raises the cluster's feature level to that of its nodes, for good. ErrConflict while one of them
// runs another release or does not answer.
func (b *Service) FinishUpgrade(ctx context.Context) (v1.Upgraded, error) {
	before := b.Meta.State()
	if !before.Initialized() {
		return v1.Upgraded{}, &apitype.UnavailableError{Reason: "this node is not part of a cluster yet; a new cluster starts at the latest feature level"}
	}
	if why := b.NoQuorum(); why != "" {
		return v1.Upgraded{}, &apitype.UnavailableError{Reason: "nothing was changed: " + why}
	}
	for _, c := range guard.Announced(before, time.Now()) {
		if c.Kind == guard.Upgrade && before.Feature < feature.Latest { // it may be on its way back
			return v1.Upgraded{}, c.Refusal()
		}
	}
	ctx, cancel := context.WithTimeout(ctx, finishMax)
	defer cancel()
	raised, err := b.Levels.RaiseLevel(ctx)
	if errors.Is(err, meta.ErrUnfinished) {
		return v1.Upgraded{}, coordinator.WithKind(err, v1.ErrConflict)
	} else if err != nil {
		return v1.Upgraded{}, &apitype.UnavailableError{Reason: "no cluster leader is responding; the upgrade may or may not have finished, and it is safe to retry", Err: err}
	}
	out := v1.Upgraded{FeatureLevel: feature.Latest, Raised: raised}
	if raised {
		out.Gained = feature.Between(before.Feature, feature.Latest)
	}
	return out, nil
}

// addUpgrade adds the feature levels to a status, and what follows from them.
func (b *Service) addUpgrade(ctx context.Context, st *meta.State, reports map[telemetry.NodeID]coordinator.Report, out *v1.Status) {
	if !st.Initialized() {
		return
	}
	var silent []string // up to level 7, nodes tell theirs only to the meta group
	for id, r := range reports {
		if r.FeatureLevel == 0 {
			silent = append(silent, st.Nodes[id].Peer())
		}
	}
	var levels map[string]uint32
	if len(silent) > 0 && b.Levels != nil {
		levels = b.Levels.Levels(ctx, silent)
	}
	for i := range out.Nodes {
		n := &out.Nodes[i]
		n.FeatureLevel = max(reports[n.ID].FeatureLevel, levels[st.Nodes[n.ID].Peer()])
	}
	out.FeatureLevel = st.Feature
	if out.Upgrade = upgrade.Examine(out); out.Upgrade != nil {
		out.Notices = append(out.Notices, upgrade.Describe(out))
	}
	out.Alarms = append(out.Alarms, upgrade.Alarms(out)...)
	out.AlarmDetails = append(upgrade.AlarmDetails(out), out.AlarmDetails...)
}
