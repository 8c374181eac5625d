// Package fencing keeps two kinds of processes out of a cluster's raft groups: a clone that runs beside the original, and a node
// that was started from an older copy of its data directory. Both have the peer id of a voter without its votes and entries.
//
// A node records each of its starts in its log: a number, a random id, and the position of the log at that time. Its peers
// record its latest start and position, a mark. Every handshake compares the marks with the starts, in both directions,
// before the connection carries a frame.
//
// # States of a process
//
//   - starting: it probes its peers ([Fence.Await]) and becomes active if none objects.
//   - active: only two active processes get a connection, and only active processes are recorded.
//   - duplicate: a peer is connected to another process with the same peer id, which still answers. It leaves gossip and waits.
//   - stale: a peer has a mark that this log lacks. The state is durable. The node is rebuilt as soon as all its groups
//     have a leader without it. If they cannot have one although all nodes are present, it resumes with the data that it has.
//     Otherwise it waits.
//
// # Invariants
//
//   - A start is durable at both ends before a connection of that start carries a frame, unless a log is full.
//     Positions follow within about a second.
//   - The package deletes nothing, and asks for a rebuild only while every group of the node has a quorum elsewhere.
//
// # What it does not do
//
// It cannot detect a rollback that no reachable peer has evidence of: that of a single node, or of all nodes to the same moment.
// It trusts its peers, which the transport has authenticated.
//
// All methods may be called from any goroutine. The package owns no goroutine beyond the calls of [Fence.Run] and [Fence.Await].
// DESIGN.md has the reasons, FORMAT.md the bytes.
package fencing
