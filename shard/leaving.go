package shard

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// Leaving lists the connections that have to end, by the shards that are led here.
func (h *Host) Leaving() map[telemetry.ShardID][]credentials.Leaving {
	out := map[telemetry.ShardID][]credentials.Leaving{}
	for _, s := range h.all() {
		if s.raft.State() != raft.Leader {
			continue
		}
		if list := s.machine.Leaving(); len(list) > 0 {
			out[s.id] = list
		}
	}
	return out
}

// Expiring counts the devices of the shards that are led here whose certificates should have been renewed by a time.
func (h *Host) Expiring(now time.Time) (out credentials.Expiring) {
	for _, s := range h.all() {
		if s.raft.State() == raft.Leader {
			out.Add(s.machine.Expiring(now.Unix()))
		}
	}
	return out
}
