// Package commands is what a node does for commands to devices: it sends, lists and cancels them for operators, fetches them
// for the connections that listen here, and takes the reports of devices on the topics of AWS IoT Core. What became of a
// command is in the shard of its device, see package internal/features/commands/state; docs/guides/commands.md is the manual.
//
// A [Service] has no goroutine of its own, and no state but the requests that wait for their shards.
// The broker runs [Service.Fetch] for a connection while there is
// something to do for it.
//
// # Invariants
//
//   - Nothing is written to a connection that its shard has not handed to that connection.
//   - A command that another connection has taken, and of which nothing more is known, is asked for only after the device has
//     had [DoubtWait] to report on it. Later commands wait behind it.
//   - A command that a mapping delivers ([NewMapped]) is sent at most once, and ends as delivered.
//   - A report is answered and acknowledged once it is in the log.
//
// All methods may be called from any goroutine. After an error the outcome is not known, and the same call may be repeated.
package commands
