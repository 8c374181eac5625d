package shard

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store/lineage"
)

// fsm is the machine as hashicorp/raft sees it, and raft's log as the machine does.
type fsm struct {
	machine  *machine.Machine
	logs     raft.CommitTrackingLogStore
	turns    *turns
	total    *appliedWork
	replayTo uint64 // see Shard
	// applied comes after every batch, with the term of its first entry.
	applied   func(term uint64, events []anomalies.Event, effects session.Effects)
	restored  func(index uint64)             // after every restore, before anybody sees the state
	began     func()                         // after a batch that has begun a timeline; may be nil
	replacing func(applied lineage.Position) // before every restore; may be nil
	started   atomic.Bool                    // from now on Restore may get a leader's snapshot, see snapshotStore

	index atomic.Uint64 // of the machine, for those who must not wait for its lock

	single atomic.Int64 // entries since the last snapshot that are one request each: of shadows, commands, jobs

	coveredCost    atomic.Int64  // machine.ApplyCost at the last snapshot
	persistedIndex atomic.Uint64 // last entry that the machine had applied in the last snapshot taken

	retainFrom func() uint64     // index after which a snapshot includes stored blocks; may be nil
	trimMu     sync.Mutex        // held while stored blocks are trimmed, before the machine's lock
	writing    *machine.Snapshot // its blocks must not be trimmed; guarded by trimMu

	work atomic.Pointer[background.Work] // of the snapshot that is being taken, if nobody waits for it

	// Of the last snapshot taken or restored, packed.
	stateBytes atomic.Int64 // without the pending blocks
	wholeBytes atomic.Int64

	entries []machine.Entry // reused from batch to batch
}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM: one lock and one hand-over of events
// for a batch of entries. Raft itself stores the commit index only if it is to restore
// from it, see raftConfig.
func (f *fsm) ApplyBatch(ls []*raft.Log) []any {
	timeline := false
	for _, l := range ls {
		timeline = timeline || l.Type == raft.LogCommand && machine.Kind(l.Data) == machine.EntryTimeline
		f.entries = append(f.entries, machine.Entry{
			Index: l.Index, Term: l.Term, Data: l.Data, Own: l.Type != raft.LogCommand, Replayed: l.Index <= f.replayTo,
		})
		if l.Type == raft.LogCommand && isManagementRequest(l.Data) {
			f.single.Add(1)
		}
	}
	out := make([]any, len(ls))
	done := f.turns.take(ls, f.replayTo)
	cost := f.machine.ApplyCost()
	events, effects := f.machine.Apply(f.entries, out)
	f.total.add(len(ls), machine.MessageCost(f.machine.ApplyCost()-cost, len(ls)))
	done()
	clear(f.entries) // the machine alone decides how long data is kept
	f.entries = f.entries[:0]
	_ = f.logs.StageCommitIndex(ls[len(ls)-1].Index) // goes with the next entry, which reports errors
	f.index.Store(ls[len(ls)-1].Index)
	if timeline && f.began != nil {
		f.began()
	}
	f.applied(ls[0].Term, events, effects)
	return out
}

// Snapshot implements raft.FSM; the encoding is left to Persist.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.single.Store(0)
	var after uint64
	if f.retainFrom != nil {
		after = f.retainFrom()
	}
	f.trimMu.Lock()
	defer f.trimMu.Unlock()
	f.writing = f.machine.Checkpoint(after)
	return &snapshot{f.writing, f, f.machine.ApplyCost()}, nil
}

type snapshot struct {
	*machine.Snapshot
	fsm       *fsm
	applyCost time.Duration
}

// Release implements raft.FSMSnapshot, which calls it once, after Persist.
func (s *snapshot) Release() {
	s.Snapshot.Release()
	s.fsm.trimMu.Lock()
	defer s.fsm.trimMu.Unlock()
	s.fsm.writing = nil
}

// trim lets go of stored blocks up to an index, unless a snapshot needs them, and returns the index that it has used.
func (f *fsm) trim(to uint64) uint64 {
	f.trimMu.Lock()
	defer f.trimMu.Unlock()
	if f.writing != nil {
		to = min(to, f.writing.BlocksAfter())
	}
	f.machine.Trim(to)
	return to
}

// Persist implements raft.FSMSnapshot.
func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	size, err := s.Write(s.fsm.work.Load().Writer(sink))
	if err != nil {
		// The error of a cancelled sink says nothing that err does not.
		_ = sink.Cancel()
		return err
	}
	s.fsm.stateBytes.Store(size.State)
	if err := sink.Close(); err != nil {
		return err
	}
	s.fsm.wholeBytes.Store(size.Whole)
	s.fsm.persistedIndex.Store(s.Progress().Applied)
	s.fsm.coveredCost.Store(int64(s.applyCost))
	return nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(rc io.ReadCloser) error {
	defer func() { _ = rc.Close() }() // read to its end; nothing depends on Close
	if f.replacing != nil {
		f.replacing(f.machine.History().Position())
	}
	size, err := f.machine.Restore(rc, f.restored)
	if err != nil {
		return err
	}
	f.index.Store(f.machine.Progress().Applied)
	f.single.Store(0)
	f.coveredCost.Store(int64(f.machine.ApplyCost()))
	f.stateBytes.Store(size.State)
	f.wholeBytes.Store(size.Whole)
	return nil
}

// Data implements machine.Log.
func (f *fsm) Data(index, term uint64) ([]byte, error) {
	var l raft.Log
	if err := f.logs.GetLog(index, &l); err != nil {
		return nil, err
	}
	if l.Term != term {
		return nil, fmt.Errorf("the log entry has term %d, but term %d was applied", l.Term, term)
	}
	return l.Data, nil
}

// Holds implements machine.Log. It answers only while raft starts. Later, Restore gets
// snapshots of a leader, and raft empties the log after installing one.
func (f *fsm) Holds(index, term uint64) (first uint64, ok bool) {
	if f.started.Load() {
		return 0, false
	}
	var l raft.Log
	// The entry at index being the same means that all before it are: the log
	// matching property.
	if err := f.logs.GetLog(index, &l); err != nil || l.Term != term {
		return 0, false
	}
	first, err := f.logs.FirstIndex()
	return first, err == nil && first > 0
}

// snapshotStore notes when the first snapshot is created. What raft restores before that
// is the snapshot it starts from: our own, or one whose installation was interrupted by a
// crash. A snapshot from a leader is created here first, and restored afterwards.
type snapshotStore struct {
	*snapfile.Store
	fsm *fsm
}

// Create implements raft.SnapshotStore.
func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, configurationIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	s.fsm.started.Store(true)
	return s.Store.Create(version, index, term, c, configurationIndex, t)
}
