package shard

import (
	"context"
	"runtime"
	"sort"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/background"
)

const (
	// The CPU time of a snapshot, on the scale of machine.ApplyCost (BenchmarkSnapshot there). State that compresses well,
	// as that of new devices does, costs more than its bytes suggest.
	snapshotFixedCost  = 5 * time.Millisecond
	snapshotByteCost   = 6 * time.Nanosecond
	snapshotDeviceCost = 4 * time.Microsecond
	// replayRatio is how much replay a snapshot must save, in multiples of that estimate.
	replayRatio = 4
	// The stored blocks in a snapshot take at most retainedLogBytes, and about retainedBytes with their marks.
	retainedLogBytes = 4 << 20
	retainedBytes    = 10 << 20
)

// replayDebt is the CPU time that a replica would need to replay its log, and to make that unnecessary.
type replayDebt struct{ replay, snapshot time.Duration }

func (s *Shard) replayDebt() replayDebt {
	bytes := s.snapshotCost()
	if !s.embedded {
		bytes = min(s.fsm.wholeBytes.Load(), bytes+retainedBytes)
	}
	cost := max(time.Duration(bytes)*snapshotByteCost, time.Duration(s.machine.Progress().Devices)*snapshotDeviceCost)
	return replayDebt{s.machine.ApplyCost() - time.Duration(s.fsm.coveredCost.Load()), snapshotFixedCost + cost}
}

// replayTime estimates how long the replicas need together. Each replays on one core.
func replayTime(debts []replayDebt, cores int) time.Duration {
	var sum, longest time.Duration
	for _, d := range debts {
		sum, longest = sum+d.replay, max(longest, d.replay)
	}
	return max(longest, sum/time.Duration(cores))
}

// nextSnapshot picks the replica with the longest replay among those for which a snapshot pays; -1 if there is none or
// the target is met. One at a time staggers the replicas, whose logs grow alike.
func nextSnapshot(debts []replayDebt, cores int, target time.Duration, load background.Load) int {
	patience, next := time.Duration(load.Patience()), -1
	if load == background.Replaying || replayTime(debts, cores) <= patience*target {
		return -1
	}
	// A large replica that has to wait must not cause a stream of snapshots of the small ones.
	share := target * time.Duration(min(cores, len(debts))) / time.Duration(len(debts))
	ratio := time.Duration(replayRatio)
	if bunched(debts, patience) {
		ratio /= 2
	}
	for i, d := range debts {
		if d.replay >= patience*max(share, ratio*d.snapshot) && (next < 0 || d.replay > debts[next].replay) {
			next = i
		}
	}
	return next
}

// bunched reports whether the replicas have more to replay than if their snapshots were evenly spaced. Taking one early
// then spaces them, which nearly halves the longest restart at the same rate of snapshots.
func bunched(debts []replayDebt, patience time.Duration) bool {
	var replay, snapshots time.Duration
	for _, d := range debts {
		replay += d.replay
		snapshots += d.snapshot
	}
	n := time.Duration(len(debts))
	// Even spacing has (n+1)/2 full periods. The margin keeps it from raising the rate.
	return replay >= patience*replayRatio*snapshots*(n+2)/(2*n)
}

// boundReplay takes snapshots until HostConfig.ReplayTime is met, or the next snapshotCheck is due.
func (h *Host) boundReplay(ctx context.Context) {
	all, cores, began := h.all(), runtime.GOMAXPROCS(0), time.Now()
	debts := make([]replayDebt, len(all))
	for i, s := range all {
		debts[i] = s.replayDebt()
	}
	h.metrics.replay.Set(replayTime(debts, cores).Seconds())
	for h.cfg.ReplayTime > 0 && ctx.Err() == nil && time.Since(began) < snapshotCheck {
		i := nextSnapshot(debts, cores, h.cfg.ReplayTime, h.Load())
		if i < 0 {
			return
		}
		s := all[i]
		s.fsm.work.Store(background.Within(replayRatio * debts[i].snapshot))
		s.takeSnapshot(s.trailForReplay())
		s.fsm.work.Store(nil)
		debts[i].replay = 0 // after a failure, the next check tries again
	}
}

// trailForReplay is the number of entries to keep before a snapshot that only shortens the replay. Followers and backups
// need the log for as long as without it.
func (s *Shard) trailForReplay() uint64 {
	last := s.fsm.index.Load()
	return max(s.limits.TrailingLogs, last-s.indexBefore(last, max(s.limits.SnapshotLogBytes, s.snapshotCost())))
}

// retainFrom is the index after which a snapshot includes the blocks that a database has stored.
func (s *Shard) retainFrom() uint64 {
	durable := s.machine.Progress().Durable
	if s.embedded {
		return durable
	}
	return s.indexBefore(durable, retainedLogBytes)
}

// indexBefore returns the lowest index that is at most so many bytes of log before another.
func (s *Shard) indexBefore(index uint64, bytes int64) uint64 {
	limit := s.log.BytesSince(index) + bytes
	return uint64(sort.Search(int(index), func(i int) bool { return s.log.BytesSince(uint64(i)) <= limit }))
}
