// Package million is the scenario of a large fleet: a million devices with four sensors report every ten seconds
// to a fresh cluster of three node processes, most of them through gateways.
//
// A run has these parts:
//
//   - the reference: the same messages and publishes per second from a small fleet, on a cluster of its own
//   - first messages, in which the cluster gets to know every device
//   - the steady phase, in which cost, latency and queues are measured
//   - faults under the same load: all connections are dropped; the database, if any, restarts; a node is killed and later started again; all nodes are
//     killed and started. Killed means SIGKILL, so the page cache survives; package faults has disks that lose it
//   - with TimescaleDB, during both: the scheduled jobs process some past hours, and a SQL client queries every second
//   - the verdict: the ledger against the acknowledgements, and the rows of a sample against what was generated
//   - with a database, instead of the reference: a bare COPY into the same table
//
// FindCapacity repeats such runs to find the highest rate that passes.
//
// RunLoad points the same generator at an existing cluster, with a fleet from a file (the files load*.go). It uses only
// MQTT and the HTTP API, and starts no process. MergeLoad combines the results of several generators, and RemoveLoad
// deletes their devices.
//
// # The generator
//
// It is open-loop: a publish is due at a time that follows from its number, and latency counts from then. A message
// is a function of seed, device and round. So a connection keeps three counters (due >= sent >= acknowledged) and no
// queue, whatever it owes, and the verdict needs no record of what was sent.
//
// # What it owns
//
// Three node processes and their directory, a goroutine per connection, one that samples every second, and one that
// ends the run before the machine's memory or disk run out. All have ended when Run returns. It reads /proc, so it
// needs Linux.
//
//	res, err := million.Run(ctx, cfg)
//	err = res.Checks.Err()
package million
