package device

import "sync"

// A Component is one feature of the state that a shard replicates, such as the attributes of its
// devices. It is a function of the requests that the log brings: no clock, no randomness and no map
// order; equal logs give equal responses, and equal bytes in a snapshot, on every replica.
//
// The methods are called under the lock of the shard, except for Query, which gets it. They only
// compute.
type Component interface {
	// Apply applies a request from the log. Who proposed it gets the response, or the error; an
	// error must mean that nothing has changed. A request whose response is lost comes again:
	// applying it twice has to be harmless, or the component recognises it.
	Apply(at At, request []byte) (response []byte, err error)
	// Query answers a question. It holds lock only for as long as entries may wait, about 100 us,
	// and may take it several times.
	Query(lock sync.Locker, request []byte) (response []byte, err error)
	// Due reports whether something should happen at a time although no request asks for it. Then
	// the leader tells the time to the log, and Tick gets it. since is when the leader began to
	// listen to devices, 0 if it does not say; the time before tells nothing about silence.
	Due(now, since int64) bool
	Tick(at At, since int64)
	// View is the state as it is now, for a snapshot or a digest, and the version of what it writes: the
	// latest that every node reads at a feature level.
	View(lock sync.Locker, level uint32) (v View, version uint64)
	// Restore reads into a new component what a View has written in a version.
	Restore(version uint64, r Reader) error
}

// A View is a component at one moment. It is written without the lock while the component goes on,
// and released once, with the lock.
type View interface {
	Write(w Writer) error
	Release()
}

// NativeView is a View that has a faster encoding, in which equal states may differ. Snapshots use it, digests do not.
type NativeView interface {
	// Native returns the same view with that encoding, and its version, if it can be used. Only one of the two is written and released.
	Native() (v View, version uint64, ok bool)
}

// Sparse is a component that came later than others. While it is empty it has no part in a snapshot, so that
// nodes can read that which do not know the component yet.
type Sparse interface{ Empty() bool }

// Forgetter is a component that knows more of a device than its columns have, which the registry clears.
type Forgetter interface {
	// Forget lets go of what is kept of a device that is deleted. The registry still has it, unless it never had. With data,
	// everything that has come from the device goes as well.
	Forget(at At, id string, data bool)
}

// Clocked is a component that remembers times which the clock of a node told. Such a clock may have been
// ahead for a moment; then a leader that is sure of its own clock puts them back.
type Clocked interface {
	// Latest is the latest such time.
	Latest() int64
	// PutBack changes those after latest to now.
	PutBack(at At, now, latest int64)
}
