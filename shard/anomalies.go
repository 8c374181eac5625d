package shard

import (
	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// OpenAnomalies counts those of the shards that are led here.
func (h *Host) OpenAnomalies() map[telemetry.ShardID]int {
	out := map[telemetry.ShardID]int{}
	for _, s := range h.all() {
		if s.raft.State() == raft.Leader {
			s.machine.Anomalies(func(a *anomalies.State) { out[s.id] = a.CountOpen() })
		}
	}
	return out
}
