package shard

import (
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/machine"
)

// levelSteps returns the levels through which a shard rises to a level. The earliest releases skip the entry of a level that they
// do not know. Started by mistake, they would replay the log at level 0 without the first step.
func levelSteps(level uint32) []uint32 { return []uint32{min(level, feature.Management), level} }

// meaningsRequest returns the request that gives a shard the earlier meanings of the cluster, or nil. It waits until the shard
// has the cluster's rules, because their documents withhold the actions that the end of a meaning would change.
func meaningsRequest(state *meta.State, m *machine.Machine) []byte {
	set := state.Meanings()
	if set == m.Meanings() || !m.HasRules(state.Settings[health.Settings].Texts) {
		return nil
	}
	return machine.MeaningsRequest(set)
}

// isManagementRequest reports whether an entry is a request of a kind that the earliest releases lacked.
func isManagementRequest(entry []byte) bool {
	return device.IsRequest(entry) && device.RequestLevel(entry) >= feature.Management
}
