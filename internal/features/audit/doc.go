// Package audit notes who did what, from where and with what outcome. Every node has a [Log]:
//
//	entry, err := log.Begin(audit.Act{Who: who, From: addr, Action: "evict", Target: "n2"}) // on this disk now
//	err = evict()
//	entry.End(err)
//
//	log.Record(audit.Act{Log: chain.Devices, Action: "issue-certificate", Target: "pump-7"}, err) // what has happened
//	log.Refuse(audit.Act{Action: "mqtt-connect", From: addr, Target: client}, "not authorized")    // summed up
//
// A node writes records to a spool of its own, and sends them to the shard that keeps the log of the cluster
// (package chain), again and again until they are there. Each counts once.
//
// # Promises
//
//   - When Begin returns, the act has a record, whatever dies: after a restart, one without an outcome is sent with the
//     outcome "unknown". That costs one sync of the local disk, which acts that come together share. The disk of a node
//     that is lost with its directory takes the records of the last moment along.
//   - Nothing here waits for another node. Acts are recorded without a quorum, too.
//   - The spool has its place on the disk from the start, so that a full disk does not keep anybody from making room.
//   - Refusals cost memory alone, and little of it. The first of a kind is recorded at once, and the others as a number,
//     every minute. They have a budget of their own.
//
// # What is not recorded
//
// Secrets: an Act has no place for one, and what somebody shows who is refused is not named. Who gives Details says each of
// them by name. A body of a request is never taken as it is.
//
// A nil *Log records nothing. All methods may be called from any goroutine, Run from one.
package audit
