// Package shard is the heart of Sluice. A shard is one raft group over the node's shared
// log, with a deterministic state machine (package machine) on every replica. A Host runs
// the replicas of a node.
//
// Sub-packages have the parts: machine is the state machine, flush moves its rows to the
// store, query answers queries from both, detection has the settings of the detectors, rpc has
// the questions that nodes put to each other about shards, and route finds a shard's leader
// from any node.
//
// # What it owns
//
// Per replica: a raft instance with its transport, the state machine, snapshots under
// HostConfig.Dir, and four goroutines beside raft's own (propose, answer, lead, and
// the flusher's). Per Host: one goroutine that takes snapshots, the turns for large batches, and the groups'
// runtime (cluster/raftgroup). Log, store and sockets belong to others and are
// passed in as Deps.
//
// # Invariants
//
//   - log floor <= durable: no entry leaves the log before this replica's store (or the
//     shared database) has its rows.
//   - A row in the answer to a query comes either from the store or from pending blocks,
//     never from both, and none is missing (package query).
//   - A group has the members that the table names. Its leader sees to that, one change at a
//     time. A replica votes only when it has log, state and rows.
//   - A replica that starts over with an empty log, because its snapshot is damaged or because
//     it has left and come back, is a new server of the group (incarnation.go).
//   - A shard has the settings of the cluster: its leader compares them when it begins to lead
//     and after each change, and writes only what differs into the log (copies.go, copier.go).
//
// # Promises under concurrency and failure
//
// All exported methods may be called from any goroutine.
//
// Propose never blocks, and its reply is called exactly once, never on the caller's
// goroutine. After rpc.NotLeaderError and rpc.ErrBusy the entry is certainly not in the log.
// After any other error nobody knows, until the same block is sent again.
//
// What is read after Verify is not stale, even if this process stood still in between.
//
// Close answers everything that waits before raft stops.
//
// # What it does not do
//
// It does not place shards (cluster/placement), decide which nodes are dead
// (cluster/detector), or fetch segments that a rebuilt replica lacks (its owner does, see
// Host.Stored). It does not know what a session is: their entries go to package session, and
// the consequences to the implementation of Sessions.
//
// FORMAT.md has the bytes, DESIGN.md the reasons.
//
//	host, err := shard.OpenHost(logger, reg, cfg, deps)
//	err = host.Reconcile(table) // opens the replicas that live here
//	go host.Run(ctx, router)    // looks after leaders and members
package shard
