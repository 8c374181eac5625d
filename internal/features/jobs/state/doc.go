// Package state has the executions of jobs on the devices of one shard: who is to do what, who has begun, and how it
// ended. What a job is and how fast it goes, the package jobs at the root decides; it tells each shard by a [Plan].
//
//	WAITING ─release─> QUEUED ─device─> IN_PROGRESS ─device─> SUCCEEDED, FAILED, REJECTED
//	                    │  ^                 │      └─device─> CONFIRMING ─attribute─> SUCCEEDED
//	              pause v  │ resume          └─timer─> TIMED_OUT
//	                    HELD                                 any that has not ended ─> CANCELED, REMOVED
//
// A device sees its executions that are QUEUED or IN_PROGRESS, as a queue for each namespace. It asks by a [Request], and
// hears of changes by notices on the topics of AWS IoT Core.
//
// # Invariants
//
//   - A job has at most one execution for a device. A retry replaces it, and keeps the attempt before.
//   - A shard releases no more executions than its plans have granted, however often they come and in whatever order.
//   - An entry changes at most 256 executions. A plan that needs more says so, and is sent again.
//   - An execution is never written to: a change replaces it. So a clone of a tree is a view that needs no lock.
//
// A device without executions costs nothing. FORMAT.md has the bytes.
package state
