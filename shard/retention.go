package shard

import "github.com/sluice-iot/sluice/telemetry"

// Expirable returns up to which entry retention rules may expire the rows of each local replica: those that are stored, and
// that every consumer of the feed has committed.
func (h *Host) Expirable() map[telemetry.ShardID]uint64 {
	out := map[telemetry.ShardID]uint64{}
	for _, s := range h.all() {
		f := s.machine.Feed()
		upTo := f.Durable
		for _, at := range f.Consumers {
			upTo = min(upTo, at.Index)
		}
		out[s.id] = upTo
	}
	return out
}

// Consumers returns the last entry that each consumer of the feed has committed in a local replica.
func (h *Host) Consumers(id telemetry.ShardID) map[string]uint64 {
	out := map[string]uint64{}
	if s, ok := h.Shard(id); ok {
		for name, at := range s.machine.Feed().Consumers {
			out[name] = at.Index
		}
	}
	return out
}
