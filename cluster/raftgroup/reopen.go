package raftgroup

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// Two things leave a raft instance that is of no use any more, and only a new one helps:
//
//   - A snapshot from a leader has replaced a log that reached as far. raft 1.8.0 goes on with the
//     cached end of a log that it has emptied (hashicorp/raft#697) and refuses every append.
//   - A transfer of the leadership does not end (hashicorp/raft#696). raft 1.8.0 takes no entries
//     meanwhile. If the peer does not answer, and the replica loses its leadership in that time, raft
//     does not take entries again: the next time it leads, it refuses everything, for ever.

const (
	// transferMax is how long a leader may refuse entries because of a transfer: raft gives one up
	// after an election timeout.
	transferMax = 10 * time.Second
	// reopenPause is how long a replica that could not be opened again waits for the next attempt;
	// the pause doubles up to reopenPauseMax.
	reopenPause    = time.Second
	reopenPauseMax = 30 * time.Second
)

// refusal is the first entry that raft has refused in a term because of a transfer, with none taken since.
type refusal struct {
	term uint64
	at   time.Time
}

// Took notes what became of an entry that was proposed, and opens the replica again if it still refuses entries after
// transferMax. One refusal says nothing: after a transfer that succeeds, nobody proposes here any more.
func (r *Replica) Took(err error) {
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		if err == nil {
			r.refusing.Store(nil)
		}
		return
	}
	switch first, term := r.refusing.Load(), r.CurrentTerm(); {
	case first == nil || first.term != term:
		r.refusing.Store(&refusal{term, time.Now()})
	case time.Since(first.at) >= transferMax:
		r.Reopen("a leadership transfer is stuck and blocks new entries")
	}
}

// logEnd notices that a snapshot from a leader has replaced a log that reached as far as the
// snapshot. It belongs to one raft, whose snapshots it is told of.
type logEnd struct{ furthest atomic.Uint64 }

// offered notes how far the log reaches; it is called before a snapshot is installed. On a busy
// machine the next snapshot is offered while raft still installs the one before, from a log that is
// empty by then. So the furthest end counts, not the last one.
func (e *logEnd) offered(log raft.LogStore) {
	last, err := log.LastIndex()
	if err != nil {
		return // the log has failed, and its owner ends the process
	}
	for have := e.furthest.Load(); last > have && !e.furthest.CompareAndSwap(have, last); have = e.furthest.Load() {
	}
}

// replaced reports whether the log reached as far as the snapshot that was installed.
func (e *logEnd) replaced(r *raft.InstallSnapshotRequest) bool {
	return e.furthest.Load() >= r.LastLogIndex
}

// offered implements Transport.OnSnapshot.
func (r *Replica) offered(req *raft.InstallSnapshotRequest) (known bool) {
	r.logEnd.offered(r.spec.Log)
	return r.opened.Load() && req.LastLogIndex <= r.CommitIndex() // which is 0 before
}

// installed implements Transport.OnSnapshot.
func (r *Replica) installed(req *raft.InstallSnapshotRequest) {
	if r.logEnd.replaced(req) {
		r.Reopen("a snapshot replaced a log that already reached its index")
	}
}

// Reopen has the owner close the replica and open it again, until it is open or must not be: nobody
// else would.
func (r *Replica) Reopen(why string) {
	if r.replaced.Swap(true) {
		return
	}
	r.rt.Go(func() {
		if !r.spec.Shut(r) {
			return
		}
		r.logger.Warn("reopening replica", "reason", why)
		for wait := reopenPause; ; wait = retry.Next(wait, reopenPause, reopenPauseMax) {
			err := r.spec.Reopen()
			if err == nil {
				return
			}
			r.logger.Error("cannot reopen replica, retrying", "dur", wait, "err", err)
			if !retry.Wait(r.rt.ctx, wait) {
				return
			}
		}
	})
}

// dropReplaced finishes the installation of a snapshot that a crash has interrupted. Raft empties the
// log only after it has restored the snapshot. If a crash comes in between, the log ends before its
// snapshot, and raft could append nothing to it.
func dropReplaced(log raft.LogStore, snapshots raft.SnapshotStore) error {
	snaps, err := snapshots.List()
	if err != nil || len(snaps) == 0 {
		return err
	}
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil || last == 0 || last >= snaps[0].Index {
		return err
	}
	_, rc, err := snapshots.Open(snaps[0].ID) // verifies its checksum
	if err != nil {
		return fmt.Errorf("open snapshot %s, which is newer than the log: %w", snaps[0].ID, err)
	}
	return errors.Join(rc.Close(), log.DeleteRange(first, last))
}
