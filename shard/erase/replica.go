package erase

import "github.com/sluice-iot/sluice/telemetry"

// Replica is a Shard with all abilities that a Follower uses.
type Replica interface {
	Shard
	RefilledShard
	RangeShard
}

// partialReplica adapts a Shard that may lack some of them.
type partialReplica struct {
	Shard
	refilled RefilledShard
	ranges   RangeShard
}

func newPartialReplica(s Shard) partialReplica {
	r := partialReplica{Shard: s}
	r.refilled, _ = s.(RefilledShard)
	r.ranges, _ = s.(RangeShard)
	return r
}

func (r partialReplica) FellBack() bool { return r.refilled != nil && r.refilled.FellBack() }

func (r partialReplica) RangeDeletions(from, to uint64) []telemetry.RangeDeletion {
	if r.ranges == nil {
		return nil
	}
	return r.ranges.RangeDeletions(from, to)
}
