// Package recovery lets a cluster go on that has lost the disks of a majority. It cannot decide
// anything then, not even who belongs to it. An operator decides instead, on the nodes that are
// left, while they are stopped.
//
// A Node reads what one of them has: the registry of the cluster, a replica of each shard, and the
// rows in its store. It asks the other nodes whether they run, describes what becomes of every
// raft group (Survey), and writes that when it is confirmed. Package lostquorum below has the part
// that concerns a single raft group.
//
// # Invariants
//
//   - Nothing is decided without Confirm. It is refused while nodes run that are not named as
//     survivors, or where a quorum is left: either would make two clusters out of one.
//   - The registry is written first, with the evictions: if a crash ends a recovery there, lost
//     nodes that come back find no way in. All of it may be repeated.
//   - Survivors plan alike, from the same configuration of a group and the same names.
//   - A shard goes on behind what is stored: a store would take new rows before that for known ones.
//
// It brings back nothing that only the lost nodes had.
//
//	n := recovery.Node{Identity: id, Data: dir, Meta: log, Shard: logOf, Files: files}
//	survey, err := n.Recover(ctx, recovery.Request{Survivors: []telemetry.NodeID{"n0", "n3"}})
package recovery
