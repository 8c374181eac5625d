// Package trace remembers the way of recent messages, so that it can be told afterwards for any device.
//
// A node has one [Recorder]. It owns a ring of bytes with three kinds of records, and a table of refusals:
//
//   - Every [Replica] adds a record for each block that it applies: index, time, and about 17 bytes for each message.
//     So a message can be found while any replica of its shard lives.
//   - It adds one when the store has got more of the shard.
//   - The node that has received a block's messages adds one when the shard has answered ([Recorder.Sent]).
//
// Nothing is kept by device. A question scans the ring for the hash of the id ([Recorder.Find]), and whoever asks joins
// what the nodes say by shard, index and position. A few publishes also get a [Span], which package otlp exports.
//
// It also keeps bounded samples of unread topics, wrong clocks and merged series ([Recorder.Samples]).
//
// # Invariants
//
//   - The ring holds at most Config.BytesMax; the oldest records go first, and [Report] says since when none has gone.
//   - Recording never waits for a reader, a disk or the network. Readers work on records that no longer change.
//   - Nothing here enters a log, a snapshot or the state of a shard. It ends with the process.
//
// All methods of a Recorder may be called from any goroutine, and those of nil do nothing. There is no goroutine.
//
// # Why not
//
// A list per device would cost a million devices more than their detectors. Reading the log again would need no
// memory, but the log has no outcomes, scores or times. Sampling alone does not help with the one device that
// somebody asks about afterwards.
//
//	rec := trace.New(reg, trace.Config{BytesMax: 32 << 20})
//	m := machine.New(machine.Config{Shard: 3, Observer: rec.Replica(3, lastIndex, leads)})
//	report := rec.Find(trace.Query{Device: "d1", Shard: 3, To: math.MaxInt64, Limit: 20})
package trace
