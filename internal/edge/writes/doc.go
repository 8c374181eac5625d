// Package writes executes commands that write a Modbus register or an OPC UA variable. The manual is
// docs/guides/edge/writes.md.
//
// A command is first recorded on disk with an unknown outcome, then reported as in progress, and written only if the
// cluster accepts that report. The cluster thereby confirms that the command has not ended, and stops redelivering it.
// The record answers a redelivery that was already under way or follows a restore, and is reported after a crash.
//
// The records are a JSON array in writes.json, which is replaced atomically.
package writes
