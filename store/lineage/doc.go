// Package lineage identifies the history of a shard's log, so that a replica, a database or a backup can be compared with
// it on contact.
//
// Raft's index and term identify an entry only while no disk goes back in time. After a disk snapshot is restored, a node is
// cloned or a cluster is recovered, the same numbers are given to other entries. So each leader begins a timeline, as
// PostgreSQL does at a promotion: an entry with a random number, from which the id of the timeline is derived.
//
// # Invariants
//
//   - The id of a timeline depends on all timelines before it and on where they ended. Two logs that share a timeline are
//     equal up to the earlier of its two ends.
//   - A History is a function of the log: every replica has the same one.
//
// The package has no state, and reads no clock and no disk. DESIGN.md has the reasons.
//
//	h = h.Begin(nonce, term, index, now)         // when a leader's entry is applied
//	if h.Diverges(position) { ... }              // a replica or a backup
//	plan := lineage.Reconcile(log, own, others)  // a database
package lineage
