package raftgroup

import (
	"github.com/hashicorp/raft"
)

// watchedLog announces entries to the transport before it stores them.
type watchedLog struct {
	raft.LogStore
	of *Replica
}

// StoreLog implements raft.LogStore.
func (l *watchedLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs implements raft.LogStore.
func (l *watchedLog) StoreLogs(entries []*raft.Log) error {
	l.of.rt.written.Store(true)
	if len(entries) > 0 {
		l.of.trans.Appending(entries[len(entries)-1].Index)
		l.of.trans.Replicate(entries)
	}
	return l.LogStore.StoreLogs(entries)
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l *watchedLog) IsMonotonic() bool {
	m, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}
