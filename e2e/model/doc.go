// Package model is a model-based test of operator actions. It starts a cluster of real processes with either store, keeps writing
// to it, performs a seeded sequence of actions (backup, restore, resize, disk rollback, migration, expiry, ...), and compares
// the answers of the API and the rows in SQL with a model of everything that was acknowledged.
//
// # The model
//
// The model maps each key (a reading, a credential, a field of a shadow, ...) to its permitted values: one after an
// acknowledgement, several while the outcome of a write is unknown. A backup, a disk snapshot and the disk of a lagging node
// each have a checkpoint of this map. Only two events permit a loss:
//
//   - A restore, a recovery or a rollback of all disks returns to a checkpoint. Rows that the database has at that moment must
//     stay. If a rollback loses anything and the database is ahead of the snapshot, an alarm is required.
//   - A database fails over to an older copy, and the logs no longer reach back to it. The missing rows may be lost only if
//     an alarm says so.
//
// Everything else must be present exactly once, and deleted data must stay deleted, also when devices send it again.
// The feed must deliver every acknowledged reading once and in order per device; only those two events permit repeats.
// A mistake in one node's file, a device that leaves its group and an unconfirmed rename must lose nothing.
// No job of a backup may be offered to a device before the restored cluster is resumed.
// A source must store every message of its stream once, also after a return to a checkpoint.
// A retained message that a bridge replays must not replace a newer value, and must be stored again after its device's deletion.
//
// # Extending it
//
// A new kind of state is an entry in kinds: a function that writes, and one or two that read. A new action is an entry in
// actions: its valid arguments in the current situation, and a function that performs it.
//
// # Determinism
//
// The seed determines the store, the size of the cluster and the actions, but not their interleaving with the load. A failure
// prints a Plan, which can be edited and run again.
//
// # What it owns
//
// Everything below Config.Dir, the processes that it starts and, unless Config.Database is set, a PostgreSQL server. Nothing
// of it is linked into the product.
//
//	plan, err := model.ParsePlan("postgres nodes=1 shards=2 backup restore delete:3")
//	result, err := model.Run(ctx, model.Config{Binary: "bin/sluice", Dir: dir}, plan)
package model
