// Package state keeps a cluster that has gone back in time from acting on devices.
//
// A restore, a recovery or a rollback of disks loses later decisions, such as the cancellation of a job. One [Record] among the
// cluster's settings says when that was noticed. The leader of each shard copies it into the shard's [State], and a restore does
// so before the shard starts. Until an operator resumes, a shard withholds everything older that would reach a device:
//
//	commands         end at once, because they may have been executed
//	jobs             are not offered, and do not advance; neither do their rollouts
//	queued messages  leave the sessions of devices, and wait in the State
//	retained ones    are not sent to devices that subscribe; see [Filter]
//	desired state    is missing from what a device is told of its shadow
//	rules            raise alerts, but only the latest action for each device is kept, and waits
//
// Whatever is created or written afterwards works at once, and so do applications that subscribe to a whole fleet.
//
// The hold of a restore also pauses sources, sinks, notifications and changes to buckets; see [Record.PausesOutside].
//
// # Invariants
//
//   - A State is a function of the log, and has no part in a snapshot before the first hold.
//   - Both requests are harmless to apply twice. A release takes many entries, each of a bounded size.
//   - The State never has more than the sessions and rules had before, plus one action for each rule and device.
//
// FORMAT.md has the bytes.
package state
