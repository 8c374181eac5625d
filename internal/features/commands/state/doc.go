// Package state keeps the commands to the devices of a shard: what waits, what has been handed to a connection, and what
// the device has made of it. Package commands at the top of the tree is the other half, which runs on every node.
//
//	WAITING -> SENT -> DELIVERED -> IN_PROGRESS -> SUCCEEDED | FAILED | REJECTED | TIMED_OUT
//	   '-> CANCELED          any that is open, at its deadline -> TIMED_OUT
//
// # Invariants
//
//   - A device has one command of an id. To send it again changes nothing, for as long as it is kept: [KeepFor] after its
//     end, and [KeepMin] when the shard is full.
//   - No command is written to a connection before a [Take] has made it SENT in the log. So one that is WAITING has reached
//     nobody, and one that is canceled in that state never will.
//   - The commands that a connection has subscribed to are taken in the order in which they were sent.
//   - A command is taken a second time only while it is SENT, by a connection that insists on it, and never if it is
//     [Spec.AtMostOnce]. A report of the device or its acknowledgement ends that.
//   - A final report of the device is never changed. A command that the cluster has ended still takes one.
//   - Every request is harmless to apply twice.
//   - A device without commands costs nothing, and a shard without any has no part in a snapshot.
//
// A [State] is a function of the log, see package device. FORMAT.md has the bytes, DESIGN.md the reasons.
package state
