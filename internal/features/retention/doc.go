// Package retention has the rules that expire readings by sensor and group, and applies them to a node's store.
//
// The rules are one document in the cluster's settings. A [Worker] on every node resolves their groups to devices and hands
// the result to the store, which replaces expired readings by hourly rollups: each replica in its own files, the meta leader
// in a database.
//
// # Invariants
//
//   - Rules only shorten store.retention. A node that cannot read them therefore deletes less, never more.
//   - A pass begins with rules and groups that a quorum has confirmed, and is cancelled when the rules change.
//   - After a restore, a recovery or a rollback, rules and groups may be older than the readings. Nothing expires until an
//     operator has reviewed them.
//   - A device keeps the retention of its former groups for seven days; see package keeping.
//   - A shard's readings expire only after its store has followed all earlier deletions. Later deletions cannot divide an
//     expired hour, because the API refuses them.
//
// Groups are resolved across the cluster, not in each shard: after a resize, files have rows of devices that have left.
package retention
