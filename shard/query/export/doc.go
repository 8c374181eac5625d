// Package export streams the readings of many devices, with their attributes, in order of device and time.
//
// Each shard scans its devices ([Serve]), and the node with the client merges the streams ([Reader]). A reader remembers
// its position, so it can continue after a failover or a resize without repeating a row.
//
// A text state also sets an attribute of the same name. If the state has ever changed, rows get the text that was in
// force at their time, and not the current one.
//
// store/scan/FORMAT.md describes the messages.
package export
