// Package migration moves a running cluster from the embedded store to a database.
//
// The phase is one document in the meta group. On every node, a [Service] copies the files of the shards that the node leads.
// On the meta leader, it also compares the database with the files and switches the cluster's store.
//
// # Invariants
//
//   - A shard's progress is committed in the same transaction as its rows, so any node can resume after any failure.
//   - The files stay complete and in use until the switch. Nothing is ever deleted from them or from the database.
//   - At the switch, the watermarks in the database equal those in the logs. No shard flushes from shortly before the switch
//     until all reachable nodes have restarted, so both stores give the same answers meanwhile.
//
// A Service owns up to four database connections while a migration is active. DESIGN.md has the reasons and the formats.
package migration
