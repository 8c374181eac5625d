package raftgroup

import (
	"time"

	"github.com/hashicorp/raft"
)

// keeper is a transport that sends the heartbeats of all groups together, see mux.Transport.KeepAlive.
type keeper interface {
	KeepAlive(r *raft.Raft, lease time.Duration)
	Appending(last uint64)
	Replicate(entries []*raft.Log)
	StayAwake() (done func())
}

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
	if k := l.of.can.keeper; k != nil && len(entries) > 0 {
		k.Appending(entries[len(entries)-1].Index)
		k.Replicate(entries)
	}
	return l.LogStore.StoreLogs(entries)
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l *watchedLog) IsMonotonic() bool {
	m, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}
