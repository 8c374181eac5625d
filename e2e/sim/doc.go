// Package sim holds the simulation of a shard's replicas: hosts with the real
// ingest path, raft, state machine, transport and log, on a simulated network
// (internal/testing/simnet) and disks that lose what was not synced (internal/lib/vfs), in
// the simulated time of testing/synctest. A minute of partitions and power
// losses takes a few seconds, and its schedule follows from a seed.
//
// It has tests only. The type world in sim_test.go says what is simulated and what
// is not.
package sim
