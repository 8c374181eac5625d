package shard

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/telemetry"
)

// QuarantineAlarms names the shards led here whose quarantine is about to drop acknowledged messages.
func (h *Host) QuarantineAlarms() []string {
	var full []telemetry.ShardID
	for _, s := range h.all() {
		if s.raft.State() == raft.Leader && s.machine.QuarantineNearlyFull() {
			full = append(full, s.id)
		}
	}
	if len(full) == 0 {
		return nil
	}
	slices.Sort(full)
	return []string{fmt.Sprintf("the quarantine of shards %v is over 90%% full, and drops its oldest messages when full: fix the cause (sluice quarantine list), then replay or drop the messages", full)}
}
