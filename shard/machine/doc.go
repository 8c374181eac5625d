// Package machine is the replicated state machine of a shard, a pure function of the shard's
// log. It hosts the components (packages below device, and those of Config.Features), which keep what a shard knows of its devices,
// brings requests and queries to them, and keeps the blocks that the store does not have yet. Every
// replica has one.
//
// # What it owns
//
// The components, the memory of requests that must have one effect, and the blocks and changed devices that wait for the
// store. Only a bounded part of those is in memory. The rest is read again from the log (Log) or from
// files without a name, which end with the process. There is no goroutine.
//
// # Who calls what
//
//   - The owner of the log calls Apply, Snapshot and Restore, makes entries of requests with
//     device.Stamp, and others with TimeEntry, FlushEntry and the other functions of entry.go.
//   - The flusher, which moves rows to the store, asks for Progress, takes Blocks and their
//     Readings, and reports what is stored: by Stored for the store of this replica, by a
//     FlushedEntry in the log for a database that all replicas share. Bound, Spill and Trim
//     keep memory within its limits.
//   - Query asks a component. Queries for rows join what is Unflushed with what the store has.
//
// # Invariants
//
//   - The state is a function of the log: no clock, no randomness, no map order. Machines that
//     applied the same entries have equal digests, also if one of them began from a snapshot.
//   - A request with an ID has one effect and one response, however often the log brings it.
//   - Durable <= watermark <= Applied. A database has a watermark per lane, and perhaps a gap
//     in the live one. Up to Durable, nothing is missing in either lane.
//   - applied = flushed + pending, in messages.
//
// # Promises under concurrency and failure
//
// Apply and Restore must be called from one goroutine, and Spill from one; everything else may
// be called from any. The machine has its own lock and holds it only to compute: a question
// delays the log by microseconds, a snapshot by about a millisecond. The exception is the
// bookkeeping of a long backlog, which is read from files under the lock (cold.go). Functions
// passed to Cut, Sessions, Anomalies and Restore run under the lock, too, and must not call the machine.
//
// An entry or a snapshot that cannot be understood is refused, in the same way on every
// replica. It changes nothing, and the machine continues.
//
// # What it does not do
//
// It knows no raft, leader, network or store, and never proposes an entry. If a component waits for
// the clock, Due tells the leader.
//
// FORMAT.md has the bytes, DESIGN.md the reasons.
//
//	m := machine.New(machine.Config{Shard: 3, Detector: detector, Features: components.New, Log: log, Dir: dir})
//	events, effects := m.Apply(entries, answers)
//	for b := range m.Blocks(from, to).All() { err = m.Readings(b, &decoded, row) }
package machine
