// Package footprint declares what every component of a shard must say about its state: who owns it, how much memory it
// takes, and when it ends. A shard hosts only [Accountable] components, so one that omits one of the three does not compile.
//
// Sizes are estimates. They are reported to the node's memory meter and to operators, and no replicated decision may
// depend on them.
package footprint
