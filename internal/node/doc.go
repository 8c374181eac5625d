// Package node is one process of a cluster: it starts the other packages in order,
// connects them, and stops them again. To find out how Sluice works, read runOnce
// (node.go) first; everything else is in a package of its own.
//
// # What it owns
//
// A node owns its data directory (locked), its listeners, the connections to the
// other nodes, and everything that runs in the process. A run is one pass through
// the start, which is a list of functions, and through the stop, which is the same
// list backwards. Run begins another one when the node finds itself damaged (it
// continues as a new incarnation, damage.go), or when that is simpler than to change
// what runs (restart.go).
//
// The package also has what needs more than one of the others:
//
//   - the configuration: file, environment, settings (config.go)
//   - what this node tells the others of itself, and who has alarms (report.go, alarms.go)
//   - damage that was found: how it is reported, and what follows (corruption.go, damage.go)
//   - whether this process may use its peer id, or is a clone or an older copy (fence.go)
//   - the order in which a node drains and stops (drain.go)
//
// # Invariants
//
//   - No client is served before the replicas here vote, and no publish is taken
//     before the node is part of the cluster. The stop has the opposite order.
//   - A node whose log has lost something or is damaged never continues under its peer
//     id.
//
// # What it does not do
//
// It has no command line (cmd/sluice) and starts no other process (devcluster). It
// takes network, disk, clock and gossip from system, so that a simulation can run
// whole nodes in simulated time (package simcluster, and make sim).
//
//	cfg, err := node.LoadConfig("node.yaml", os.Environ(), nil)
//	err = node.Run(ctx, log, version, cfg) // until ctx ends or something fatal happens
package node
