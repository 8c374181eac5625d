package raftgroup

import "github.com/hashicorp/raft"

// GroupTransport is the transport of one group with all abilities that a replica uses.
type GroupTransport interface {
	raft.Transport
	keeper
	interrupter
	termReporter
}

// SnapshotStore is a store of snapshots with all abilities that a replica uses.
type SnapshotStore interface {
	raft.SnapshotStore
	rekeyer
}

type interrupter interface {
	// Interrupt ends the calls that wait for other replicas.
	Interrupt()
}

type termReporter interface {
	// LeaderTerm returns the latest term in which a leader has been heard.
	LeaderTerm() uint64
}

// abilities has the parts of GroupTransport and SnapshotStore. Those that a caller's values lack are nil.
type abilities struct {
	keeper       keeper
	interrupter  interrupter
	termReporter termReporter
	rekeyer      rekeyer
}

func newAbilities(transport raft.Transport, snapshots raft.SnapshotStore) (a abilities) {
	a.keeper, _ = transport.(keeper)
	a.interrupter, _ = transport.(interrupter)
	a.termReporter, _ = transport.(termReporter)
	a.rekeyer, _ = snapshots.(rekeyer)
	return a
}
