package shard

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/shard/machine"
)

// snapshotCheck is how often the log's growth is compared with the snapshots.
const snapshotCheck = time.Second

func (h *Host) keepSnapshots(ctx context.Context) {
	ticker := tick.New(snapshotCheck)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
			all := h.all()
			for _, s := range all {
				s.machine.Bound(machine.Share(len(all)))
				s.machine.FreeRemoved()
				s.maybeSnapshot(h.Load())
			}
			h.boundReplay(ctx)
		}
	}
}

// restartShare is the part of Limits.SnapshotLogBytes that is worth a snapshot before a
// planned stop.
const restartShare = 16

// PrepareRestart takes snapshots of the replicas, so that the next start has little to
// replay: applying a log takes several times as long as writing a snapshot of its size. It is
// for a node that is about to stop. Those with most log come first, and none is begun after
// ctx has ended. With a shared database it does nothing: a snapshot has only the latest of
// the blocks that can refill one.
func (h *Host) PrepareRestart(ctx context.Context) {
	all := h.all()
	since := make(map[*hosted]int64, len(all))
	for _, s := range all {
		since[s] = s.log.BytesSince(s.snapIndex.Load())
	}
	slices.SortFunc(all, func(a, b *hosted) int { return cmp.Compare(since[b], since[a]) })
	var taking errgroup.Group
	taking.SetLimit(runtime.GOMAXPROCS(0))
	for _, s := range all {
		if !s.embedded || since[s] < max(s.limits.SnapshotLogBytes/restartShare, s.snapshotCost()) {
			continue
		}
		taking.Go(func() error {
			if ctx.Err() == nil {
				s.takeSnapshot(s.limits.TrailingLogs)
			}
			return nil
		})
	}
	_ = taking.Wait() // what fails is logged, and costs a longer start
}

// maybeSnapshot takes a snapshot when the log has outgrown the last one. The
// Host calls it for one shard after the other. One that the disk needs is taken under any load.
func (s *Shard) maybeSnapshot(load background.Load) {
	since, patience := s.log.BytesSince(s.snapIndex.Load()), int64(load.Patience())
	least := s.pressure.room().bound(patience*s.limits.SnapshotLogBytes, snapshotShare)
	switch {
	case s.worthItsRoom():
		s.fsm.work.Store(background.New())
	case load == background.Replaying:
		return
	case s.machine.Shrunk():
		s.fsm.work.Store(background.New())
	case snapshotDue(since, least, patience*s.snapshotCost()) || manyRequests(s.fsm.single.Load()/patience, s.snapshotCost()):
		s.fsm.work.Store(background.Within(snapshotWithin))
	default:
		return
	}
	defer s.fsm.work.Store(nil)
	s.takeSnapshot(s.limits.TrailingLogs)
}

// snapshotWithin is how long a snapshot yields unless the disk needs it. The logs of all shards grow alike, so all are due
// at once, on all nodes, and a large fleet's would take half of a core for minutes.
const snapshotWithin = 2 * time.Minute

func (s *Shard) takeSnapshot(trailing uint64) {
	s.trail(trailing)
	if err := s.snapshot(s.raft); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		s.logger.Warn("cannot take snapshot", "err", err)
	}
}

// snapshotDue reports whether the log has grown enough since the last snapshot for
// another one, which writes cost bytes.
func snapshotDue(since, least, cost int64) bool { return since >= max(least, snapshotRatio*cost) }

// Small entries cost more than their bytes: the log has some 100 bytes of memory for each, and a start applies each again.
// By bytes alone, a million shadows would let 60 million updates gather.
const (
	requestsMin  = 1 << 15
	requestBytes = 512 // of a snapshot, that one such entry is worth
)

// manyRequests reports whether so many of them call for a snapshot that writes cost bytes.
func manyRequests(n, cost int64) bool { return n >= max(requestsMin, cost/requestBytes) }

// snapshotCost estimates what the next snapshot will write: the state, and the blocks
// that the store lacks. It is never more than the last one wrote. So while the store is
// away, each snapshot is taken when the log has grown by a multiple of the one before.
// Once the store is back, the backlog of the outage no longer counts; otherwise the log
// would be kept until it had grown by a multiple of that, too.
func (s *Shard) snapshotCost() int64 {
	return min(s.fsm.wholeBytes.Load(), s.fsm.stateBytes.Load()+s.log.BytesSince(s.machine.Progress().Durable))
}

func (s *Shard) snapshot(r *raftgroup.Replica) error {
	if err := r.Snapshot().Error(); err != nil {
		return err
	}
	s.snapIndex.Store(s.fsm.persistedIndex.Load())
	s.metrics.snapshots.Inc()
	s.metrics.snapshotBytes.Add(float64(s.fsm.wholeBytes.Load()))
	return nil
}
